//! The proxies that this node trusts: fixed networks, and the addresses that DNS names currently resolve to.
//!
//! An ingress controller's pods can get any address in the pod network. The name of a headless Service in front
//! of the controller resolves to exactly those pods.

use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use axum::http::HeaderName;
use futures_util::future::join_all;
use peat_gateway_config::Network;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{ProblemKind, ProblemRegistry};

/// Interval between DNS lookups.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a DNS lookup. After a timeout, the name has no addresses until a later lookup succeeds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(6);

/// The networks of trusted proxies, which clones share, and the header in which they forward client certificates.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<RwLock<Arc<[Network]>>>, Option<HeaderName>);

impl FromIterator<Network> for TrustedProxies {
    fn from_iter<I: IntoIterator<Item = Network>>(networks: I) -> Self {
        Self(Arc::new(RwLock::new(networks.into_iter().collect())), None)
    }
}

impl TrustedProxies {
    /// Accepts client certificates from these proxies in the header `name`, if that is a valid header name.
    #[must_use]
    pub fn with_certificate_header(self, name: Option<&str>) -> Self {
        Self(self.0, name.and_then(|name| name.trim().parse().ok()))
    }

    /// Returns the header in which `sender` may forward a client certificate.
    pub(super) fn certificate_header(&self, sender: IpAddr) -> Option<&HeaderName> {
        let is_trusted = || self.current().iter().any(|network| network.contains(sender));
        self.1.as_ref().filter(|_| is_trusted())
    }

    /// Returns the currently trusted networks.
    pub(super) fn current(&self) -> Arc<[Network]> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Trusts the addresses of `names` in addition to the fixed networks, for as long as the future is polled.
    ///
    /// If a name fails to resolve, its addresses are dropped, because they may be reassigned to other programs.
    pub async fn follow(self, names: Vec<String>, problems: ProblemRegistry) {
        if names.is_empty() {
            return;
        }
        let fixed = self.current();
        let refresh = async move || {
            let mut networks = fixed.to_vec();
            let mut problem = None;
            let results = join_all(names.iter().map(|name| resolve(name))).await;
            for (name, found) in names.iter().zip(results) {
                match found {
                    Ok(addresses) => networks.extend(addresses),
                    Err(error) => {
                        problem = Some(format!(
                            "failed to resolve {name}, so its proxies aren't trusted: {error}"
                        ));
                    }
                }
            }
            *self.0.write().unwrap_or_else(PoisonError::into_inner) = networks.into();
            problems.report(ProblemKind::TRUSTED_PROXY_NAMES, problem);
            Ok(())
        };
        Periodic::new("resolve trusted proxies", LOOKUP_INTERVAL).run(refresh).await;
    }
}

async fn resolve(name: &str) -> std::io::Result<Vec<Network>> {
    let lookup = tokio::net::lookup_host((name, 0));
    let addresses = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await??;
    Ok(addresses.map(|address| address.ip().into()).collect())
}

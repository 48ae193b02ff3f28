//! The proxies that this node trusts: fixed networks, and the addresses that names lead to at the moment.
//!
//! An ingress controller's pods get any address of the pod network. The name of a headless Service in front of the
//! controller leads to those pods and to no others.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_config::Network;
use peat_gateway_control::notices::Notices;

/// Pause between two lookups of the names.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(2);
/// How long a lookup may take; then the name leads nowhere until a later lookup succeeds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(6);

/// The networks of trusted proxies. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<RwLock<Arc<[Network]>>>);

impl FromIterator<Network> for TrustedProxies {
    fn from_iter<I: IntoIterator<Item = Network>>(networks: I) -> Self {
        Self(Arc::new(RwLock::new(networks.into_iter().collect())))
    }
}

impl TrustedProxies {
    /// Returns the networks that are trusted now.
    pub(super) fn current(&self) -> Arc<[Network]> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Trusts the addresses of `names` beside the fixed networks, for as long as the future is polled.
    ///
    /// A name that can't be looked up loses its addresses, because other programs may get those addresses next.
    pub async fn follow(self, names: Vec<String>, notices: Notices) {
        if names.is_empty() {
            return;
        }
        let fixed = self.current();
        loop {
            let (mut networks, mut problem) = (fixed.to_vec(), None);
            for found in join_all(names.iter().map(|name| look_up(name))).await {
                match found {
                    Ok(addresses) => networks.extend(addresses),
                    Err(why) => problem = Some(why),
                }
            }
            *self.0.write().unwrap_or_else(PoisonError::into_inner) = networks.into();
            notices.note("trusted_proxy_names", problem);
            tokio::time::sleep(LOOKUP_INTERVAL).await;
        }
    }
}

async fn look_up(name: &str) -> Result<Vec<Network>, String> {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await;
    match found.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(addresses) => Ok(addresses.map(|address| address.ip().into()).collect()),
        Err(error) => {
            Err(format!("could not look up {name}, so its proxies aren't trusted: {error}"))
        }
    }
}

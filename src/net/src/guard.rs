//! Which addresses an organisation's webhooks and identity providers may have: public ones, so that a tenant can't
//! reach into the network that the gateway stands in.
//!
//! The check is made on resolved addresses at every new connection, so a name that changes its
//! address later doesn't get around it; and on literal addresses, which are never resolved.

use std::io;
use std::net::{IpAddr, SocketAddr};

use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::public::is_public;

/// Resolves names with the system's resolver and drops addresses that aren't public.
pub struct GuardedResolver {
    /// Keeps all addresses.
    pub allow_private: bool,
    /// The operator's proxy: all its addresses are kept.
    pub proxy: Option<String>,
    /// The variable that allows private addresses, for the refusal's text.
    pub setting: &'static str,
}

impl Resolve for GuardedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let is_proxy = self.proxy.as_deref().is_some_and(|proxy| proxy == name.as_str());
        let allow_private = self.allow_private || is_proxy;
        let setting = self.setting;
        Box::pin(async move {
            let found: Vec<SocketAddr> =
                tokio::net::lookup_host((name.as_str(), 0)).await?.collect();
            let allowed: Vec<SocketAddr> =
                found.into_iter().filter(|a| allow_private || is_public(a.ip())).collect();
            if allowed.is_empty() {
                let reason = refusal(name.as_str(), setting);
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason).into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

/// Refuses a URL whose host is a literal address that isn't public.
///
/// # Errors
/// Says so, for people.
pub fn check_host(url: &Url, setting: &str) -> Result<(), String> {
    let host = url.host_str().unwrap_or_default();
    let literal = host.trim_start_matches('[').trim_end_matches(']');
    match literal.parse::<IpAddr>() {
        Ok(address) if !is_public(address) => Err(refusal(host, setting)),
        _ => Ok(()),
    }
}

fn refusal(host: &str, setting: &str) -> String {
    format!(
        "{host} has no public address; loopback and private networks must be allowed in the node's \
         configuration, with {setting}"
    )
}

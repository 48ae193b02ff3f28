//! Restricts an organization's webhooks and identity providers to public addresses, so that a tenant can't
//! reach the gateway's internal network (SSRF).
//!
//! Resolved addresses are checked on every new connection, so changing a DNS record later doesn't bypass the
//! check. IP literals are never resolved, so they are checked separately.

use std::io;
use std::net::{IpAddr, SocketAddr};

use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::public::is_public;

/// A host has no public address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{host} has no public address; to allow loopback and private networks, set {setting} in \
     the node's configuration"
)]
pub struct PrivateHostError {
    host: String,
    setting: &'static str,
}

/// Resolves names with the system's resolver and drops addresses that aren't public.
pub struct GuardedResolver {
    /// Disables the filtering.
    pub allow_private: bool,
    /// The host of the operator's proxy, whose addresses are never filtered.
    pub proxy: Option<String>,
    /// The environment variable that allows private addresses, for the error message.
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
                let error = PrivateHostError { host: name.as_str().to_owned(), setting };
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, error).into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

/// Rejects a URL whose host is a non-public IP literal.
///
/// # Errors
/// The address isn't public. The message suggests `setting`, which allows private addresses.
pub fn check_host(url: &Url, setting: &'static str) -> Result<(), PrivateHostError> {
    let host = url.host_str().unwrap_or_default();
    let literal = host.trim_start_matches('[').trim_end_matches(']');
    match literal.parse::<IpAddr>() {
        Ok(address) if !is_public(address) => {
            Err(PrivateHostError { host: host.to_owned(), setting })
        }
        _ => Ok(()),
    }
}

//! What all HTTP clients of this product have in common: trusted authorities and proxies.
//!
//! ```text
//!   request ──► on this machine, or in NO_PROXY? ──► directly ──┐
//!                          └── no ──► http_proxy, https_proxy ──┴──► TLS: trust
//! ```
//!
//! Webhooks are an exception: they go to addresses that tenants name, and through `PEAT_WEBHOOK_PROXY` only. The
//! identity providers of tenants are asked directly while `guard` must see their addresses.

pub mod guard;
pub mod proxy;
pub mod public;
pub mod trust;

use peat_gateway_host::environment::{Environment, Process};
use reqwest::ClientBuilder;
use rustls::pki_types::CertificateDer;

/// Begins a client. `authorities` are the only ones that may sign the servers' certificates; `None`
/// means the authorities that this machine trusts.
///
/// # Errors
/// A variable names a proxy that is none.
pub fn builder(authorities: Option<Vec<CertificateDer<'static>>>) -> Result<ClientBuilder, String> {
    let proxies = proxy::read(&Process.variables())?;
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(trust::settings(authorities))
        // Otherwise reqwest would read the variables itself, and send requests for this machine to
        // a proxy.
        .no_proxy();
    Ok(proxies.into_iter().fold(client, ClientBuilder::proxy))
}

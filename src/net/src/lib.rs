//! Configuration shared by all of the gateway's HTTP clients: trusted CAs and proxies.
//!
//! ```text
//!   request ──► to localhost, or in NO_PROXY? ─────► directly ──┐
//!                          └── no ──► http_proxy, https_proxy ──┴──► TLS: trust
//! ```
//!
//! Webhooks are an exception: tenants choose their addresses, and the only proxy they use is
//! `PEAT_WEBHOOK_PROXY`. Sinks' buckets and token endpoints prefer that one too. Tenants' identity providers are contacted directly whenever `guard` has to check their
//! addresses.

pub mod allow_list;
mod aws_fips;
mod aws_trust;
pub mod guard;
pub mod proxy;
pub mod public;
mod route;
pub mod trust;

use peat_gateway_host::environment::{Environment, Process};
use reqwest::ClientBuilder;
use rustls::pki_types::CertificateDer;

use self::proxy::ProxyError;

pub use aws_fips::{DottedBucket, s3_fips_url};
pub use aws_trust::{AwsBundleError, aws_authorities, aws_ca_bundle};
pub use route::proxy_for;

/// Returns a client builder that trusts only the CAs in `authorities`, or the system trust store if it is
/// `None`.
///
/// # Errors
/// A proxy environment variable is invalid.
pub fn builder(
    authorities: Option<Vec<CertificateDer<'static>>>,
) -> Result<ClientBuilder, ProxyError> {
    let proxies = proxy::read(&Process.variables())?;
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(trust::settings(authorities))
        // Otherwise reqwest would read the variables itself and send localhost requests to a proxy.
        .no_proxy();
    Ok(proxies.into_iter().fold(client, ClientBuilder::proxy))
}

//! Keeps a credential from crossing a network in plaintext. A node would reject the request, but only after it was sent.

use peat_gateway_client::{Client, Error};
use peat_gateway_host::environment::Environment;
use peat_gateway_host::loopback::is_loopback_host;
use peat_gateway_host::saved_text::trim;

/// Checks that a client's requests may carry a credential.
///
/// # Errors
/// One of its URLs is `http://` and not loopback, and `PEAT_ALLOW_PLAIN_HTTP` isn't set.
pub(crate) fn check_transport(client: &Client, environment: &dyn Environment) -> Result<(), Error> {
    let choice = environment.variables().get("PEAT_ALLOW_PLAIN_HTTP").cloned().unwrap_or_default();
    let is_allowed = ["true", "yes", "on", "1"].contains(&trim(&choice).to_lowercase().as_str());
    let mut plain = client.urls().iter().filter(|url| url.scheme() == "http");
    match plain.find(|url| !url.host_str().is_some_and(is_loopback_host)) {
        Some(url) if !is_allowed => {
            let origin = url.origin().ascii_serialization();
            let secure = origin.replacen("http", "https", 1);
            Err(Error::Usage(format!(
                "not sending a credential to {origin} in plaintext; use {secure}, or set PEAT_ALLOW_PLAIN_HTTP=true if the \
                 network itself is protected"
            )))
        }
        _ => Ok(()),
    }
}

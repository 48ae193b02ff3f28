//! Client configuration.

use std::time::Duration;

use peat_gateway_crypto::tls;
use reqwest::Url;
use zeroize::Zeroizing;

use crate::{Client, Error};

/// Connection timeout, after which the next URL is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Default number of retries. They span at least 5 s, which is longer than a leader election.
const RETRIES_DEFAULT: usize = 6;

/// Configures a [`Client`].
#[must_use]
pub struct Builder {
    urls: Vec<String>,
    http: Option<reqwest::ClientBuilder>,
    token: Option<Zeroizing<String>>,
    reason: Option<String>,
    retries: usize,
}

impl Builder {
    pub(crate) fn new(urls: Vec<String>) -> Self {
        Self { urls, http: None, token: None, reason: None, retries: RETRIES_DEFAULT }
    }

    /// Sets the bearer token.
    pub fn token(self, token: &str) -> Self {
        Self { token: Some(Zeroizing::new(token.to_owned())), ..self }
    }

    /// Sets the reason that the audit log records for this client's writes.
    pub fn audit_reason(self, reason: Option<String>) -> Self {
        Self { reason, ..self }
    }

    /// Sets how many times a request is retried after it has been tried on all URLs. Default: 6.
    pub fn retries(self, retries: usize) -> Self {
        Self { retries, ..self }
    }

    /// Sets the TLS and proxy settings. Default: reqwest's, with the system trust store.
    pub fn http(self, http: reqwest::ClientBuilder) -> Self {
        Self { http: Some(http), ..self }
    }

    /// Builds the client. If the process has no default rustls crypto provider, this installs ring.
    ///
    /// # Errors
    /// A URL is malformed, or TLS can't be initialized.
    pub fn build(self) -> Result<Client, Error> {
        let urls = self.urls.iter().map(|text| base_url(text)).collect::<Result<_, _>>()?;
        tls::install_provider();
        let http = self
            .http
            .unwrap_or_default()
            .connect_timeout(CONNECT_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(|error| Error::Usage(format!("could not initialize TLS: {error}")))?;
        Ok(Client {
            on_required_approval: None,
            http,
            urls,
            token: self.token,
            reason: self.reason,
            retries: self.retries,
        })
    }
}

fn base_url(text: &str) -> Result<Url, Error> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && url.has_host() => Ok(url),
        _ => Err(Error::Usage(format!(
            "{text:?} is not an http or https URL; start it with https:// or http://"
        ))),
    }
}

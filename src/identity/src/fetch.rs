//! Requests to a provider's servers, with a timeout and a size limit, and only to allowed URLs.

use std::error::Error as _;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::USER_AGENT;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};

use crate::Error;
use crate::failure::{Cause, Failure};

/// Timeout for a complete response, after which the server is treated as unavailable.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Identifies health probes in a provider's access log.
const PROBE_USER_AGENT: &str = "peat-gateway-probe";

/// Checks whether a URL may be requested, and returns the reason if not.
pub type Guard = fn(&Url) -> Result<(), String>;

/// Sends requests to the servers of one provider. Cheap to clone.
#[derive(Clone)]
pub struct Fetcher {
    client: Client,
    guard: Arc<UrlCheck>,
    is_denial: ErrorCheck,
    is_for_probes: bool,
}

type UrlCheck = dyn Fn(&Url) -> Result<(), String> + Send + Sync;
type ErrorCheck = fn(&(dyn std::error::Error + 'static)) -> bool;

impl fmt::Debug for Fetcher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Fetcher").finish_non_exhaustive()
    }
}

impl Fetcher {
    /// Wraps a client that doesn't follow redirects. The guard checks every URL, including URLs from a
    /// provider's documents.
    pub fn new(
        client: Client,
        guard: impl Fn(&Url) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        Self { client, guard: Arc::new(guard), is_denial: |_| false, is_for_probes: false }
    }

    /// Recognizes the errors with which the client's resolver denies a host. They arrive as causes of a connection
    /// error, and would otherwise be mistaken for an outage.
    #[must_use]
    pub fn with_denials(self, is_denial: fn(&(dyn std::error::Error + 'static)) -> bool) -> Self {
        Self { is_denial, ..self }
    }

    /// Marks this fetcher's GET requests as health probes.
    pub(crate) fn for_probes(self) -> Self {
        Self { is_for_probes: true, ..self }
    }

    /// Builds a GET request for [`Fetcher::send`].
    pub fn get(&self, url: &str) -> RequestBuilder {
        let request = self.client.get(url);
        if self.is_for_probes { request.header(USER_AGENT, PROBE_USER_AGENT) } else { request }
    }

    /// Builds a POST request for [`Fetcher::send`].
    pub fn post(&self, url: &str) -> RequestBuilder {
        self.client.post(url)
    }

    /// Sends a request, and returns the response status and body. The request may set its own timeout.
    ///
    /// # Errors
    /// `Misconfigured` if the URL is malformed or forbidden, or the body exceeds `bytes_max`; `Unavailable` if no
    /// complete response arrives before the timeout.
    pub async fn send(
        &self,
        request: RequestBuilder,
        bytes_max: usize,
    ) -> Result<(StatusCode, Vec<u8>), Error> {
        self.fetch(request, bytes_max).await.map_err(|failure| failure.error)
    }

    /// Like [`Fetcher::send`], but also returns the cause of an error.
    pub(crate) async fn fetch(
        &self,
        request: RequestBuilder,
        bytes_max: usize,
    ) -> Result<(StatusCode, Vec<u8>), Failure> {
        let mut request = request.build().map_err(|error| {
            Error::Misconfigured(format!("a provider URL is invalid: {}", cause(&error)))
        })?;
        (self.guard)(request.url()).map_err(Error::Misconfigured)?;
        let timeout = *request.timeout_mut().get_or_insert(RESPONSE_TIMEOUT);
        let url = request.url().clone();
        let failed = |error: reqwest::Error| {
            if error.is_timeout() {
                timed_out(&url, timeout)
            } else {
                self.not_reached(&url, &error)
            }
        };
        let mut response = self.client.execute(request).await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > bytes_max {
                let why = format!("{url} returned more than {bytes_max} bytes");
                return Err(Error::Misconfigured(why).into());
            }
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), body))
    }

    /// Sends a request, and returns as soon as the response starts. The caller must limit the size and the duration
    /// of the body. Fails like [`Fetcher::fetch`].
    pub(crate) async fn open(
        &self,
        request: RequestBuilder,
        timeout: Duration,
    ) -> Result<Response, Failure> {
        let request = request.build().map_err(|error| {
            Error::Misconfigured(format!("a provider URL is invalid: {}", cause(&error)))
        })?;
        (self.guard)(request.url()).map_err(Error::Misconfigured)?;
        let url = request.url().clone();
        let response = tokio::time::timeout(timeout, self.client.execute(request)).await;
        response
            .map_err(|_| timed_out(&url, timeout))?
            .map_err(|error| self.not_reached(&url, &error))
    }

    fn not_reached(&self, url: &Url, error: &reqwest::Error) -> Failure {
        let unavailable = Error::Unavailable(format!("failed to reach {url}: {}", cause(error)));
        let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
        match tls_error(error) {
            // The gateway's verifier returns `General` if it has no CA certificates.
            Some(rustls::Error::InvalidCertificate(_) | rustls::Error::General(_)) => {
                Failure::new(Cause::Untrusted, unavailable)
            }
            _ if causes.any(self.is_denial) => Failure::new(Cause::Misconfigured, unavailable),
            _ => unavailable.into(),
        }
    }
}

fn timed_out(url: &Url, timeout: Duration) -> Failure {
    Error::Unavailable(format!("{url} did not respond within {} s", timeout.as_secs())).into()
}

fn tls_error<'e>(error: &'e (dyn std::error::Error + 'static)) -> Option<&'e rustls::Error> {
    match error.downcast_ref::<std::io::Error>() {
        // Its `source` would skip the error that it wraps.
        Some(wrapper) => tls_error(wrapper.get_ref()?),
        None => error.downcast_ref().or_else(|| tls_error(error.source()?)),
    }
}

/// Returns the innermost cause, because reqwest's own message only states that a request failed.
fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

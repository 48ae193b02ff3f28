//! Requests to a provider's servers: bounded in time and size, and only to addresses that are allowed.

use std::time::Duration;

use reqwest::{Client, RequestBuilder, StatusCode, Url};

use crate::Error;

/// How long a server may take for a whole answer; then it counts as unavailable.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Says why a URL must not be asked.
pub type Guard = fn(&Url) -> Result<(), String>;

/// Sends requests to the servers of one provider. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Fetcher {
    client: Client,
    guard: Guard,
}

impl Fetcher {
    /// Wraps a client that follows no redirects. The guard sees every URL, including URLs that a
    /// provider's documents name.
    pub fn new(client: Client, guard: Guard) -> Self {
        Self { client, guard }
    }

    /// Begins a GET request for [`Fetcher::send`].
    pub fn get(&self, url: &str) -> RequestBuilder {
        self.client.get(url)
    }

    /// Begins a POST request for [`Fetcher::send`].
    pub fn post(&self, url: &str) -> RequestBuilder {
        self.client.post(url)
    }

    /// Sends a request, and returns the status and body of the answer. The request may set a timeout of its own.
    ///
    /// # Errors
    /// `Misconfigured` where the URL is malformed or forbidden, or the body has more than `bytes_max`; `Unavailable` where
    /// no whole answer comes in time.
    pub async fn send(
        &self,
        request: RequestBuilder,
        bytes_max: usize,
    ) -> Result<(StatusCode, Vec<u8>), Error> {
        let mut request = request.build().map_err(|error| {
            Error::Misconfigured(format!("a URL of the provider is unusable: {}", cause(&error)))
        })?;
        (self.guard)(request.url()).map_err(Error::Misconfigured)?;
        let timeout = *request.timeout_mut().get_or_insert(ANSWER_TIMEOUT);
        let url = request.url().clone();
        let failed = |error: reqwest::Error| {
            Error::Unavailable(match error.is_timeout() {
                true => format!("{url} gave no answer within {} s", timeout.as_secs()),
                false => format!("could not reach {url}: {}", cause(&error)),
            })
        };
        let mut response = self.client.execute(request).await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > bytes_max {
                let why = format!("{url} answered with more than {bytes_max} bytes");
                return Err(Error::Misconfigured(why));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), body))
    }
}

/// Returns the innermost cause, because reqwest's own text says only that a request failed.
fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

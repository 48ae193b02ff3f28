//! HTTP requests for OCSP responses and CRLs.

use std::time::Duration;

use reqwest::header::{CONTENT_TYPE, ETAG, IF_RANGE, LAST_MODIFIED, RANGE};
use reqwest::{Response, StatusCode, Url};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::Fetcher;
use crate::failure::{Cause, Failure};

/// A responder that exceeds this timeout is treated as unreachable.
const OCSP_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of an OCSP response. A larger one is unusable.
const OCSP_BYTES_MAX: usize = 64 * 1024;
/// A CRL server that takes longer to start its response is treated as unreachable.
const LIST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection that delivers nothing for this long is treated as broken.
const LIST_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum duration of a CRL download, after which it fails.
const LIST_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// Why a revocation source provided no status.
#[derive(Clone, Debug)]
pub(super) struct SourceError {
    pub(super) text: String,
    /// Whether the source is down. Otherwise it has a status that the gateway can't read, which `best_effort` must
    /// not ignore.
    pub(super) is_outage: bool,
}

impl From<String> for SourceError {
    fn from(text: String) -> Self {
        Self { text, is_outage: false }
    }
}

impl From<&str> for SourceError {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Failure> for SourceError {
    fn from(Failure { cause, error }: Failure) -> Self {
        Self { text: error.to_string(), is_outage: cause != Cause::Misconfigured }
    }
}

/// Whether a URL is allowed in the settings, which are stored in plaintext.
pub(super) fn is_plain_url(url: &str) -> bool {
    Url::parse(url)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.password().is_none())
}

pub(super) async fn ocsp(
    fetcher: &Fetcher,
    url: &str,
    der: Vec<u8>,
) -> Result<Vec<u8>, SourceError> {
    let request = fetcher.post(url).header(CONTENT_TYPE, "application/ocsp-request");
    let request = request.body(der).timeout(OCSP_TIMEOUT);
    let (status, body) = Box::pin(fetcher.fetch(request, OCSP_BYTES_MAX)).await?;
    check_status(status).map(|()| body)
}

/// Streams a CRL into `chunks` until it ends or the receiver is dropped, and reports the number of bytes received. A
/// broken transfer is resumed if the server supports ranges.
pub(super) async fn list(
    fetcher: &Fetcher,
    url: &str,
    chunks: mpsc::Sender<Vec<u8>>,
    progress: impl Fn(u64),
) -> Result<(), SourceError> {
    let mut response = fetcher.open(fetcher.get(url), LIST_RESPONSE_TIMEOUT).await?;
    check_status(response.status())?;
    let version =
        [ETAG, LAST_MODIFIED].iter().find_map(|name| response.headers().get(name).cloned());
    let started = Instant::now();
    let mut received = 0;
    let mut resumed_at = 0;
    while started.elapsed() < LIST_TIMEOUT {
        match timeout(LIST_STALL_TIMEOUT, response.chunk()).await {
            Ok(Ok(None)) => return Ok(()),
            Ok(Ok(Some(chunk))) => {
                received += chunk.len() as u64;
                progress(received);
                if chunks.send(chunk.into()).await.is_err() {
                    return Ok(());
                }
            }
            Ok(Err(_)) | Err(_) => {
                let broken = || format!("the download was interrupted after {received} bytes");
                let version =
                    version.clone().filter(|_| received > resumed_at).ok_or_else(broken)?;
                let rest = fetcher.get(url).header(RANGE, format!("bytes={received}-"));
                let rest =
                    fetcher.open(rest.header(IF_RANGE, version), LIST_RESPONSE_TIMEOUT).await;
                let is_rest = |rest: &Response| rest.status() == StatusCode::PARTIAL_CONTENT;
                response = rest.ok().filter(is_rest).ok_or_else(broken)?;
                resumed_at = received;
            }
        }
    }
    Err(format!("the download took more than {} hours", LIST_TIMEOUT.as_secs() / 3600).into())
}

fn check_status(status: StatusCode) -> Result<(), SourceError> {
    if status.is_success() {
        return Ok(());
    }
    let is_outage = status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT;
    let hint = if status.is_redirection() { "; redirects aren't followed" } else { "" };
    Err(SourceError { text: format!("the server returned {status}{hint}"), is_outage })
}

//! HTTP requests for OCSP responses and CRLs.

use std::time::Duration;

use reqwest::header::{CONTENT_TYPE, ETAG, IF_RANGE, LAST_MODIFIED, RANGE};
use reqwest::{Response, StatusCode, Url};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::source_error::SourceError;
use crate::Fetcher;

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
                let broken = || SourceError::Interrupted { bytes: received };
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
    Err(SourceError::TooSlow { hours: LIST_TIMEOUT.as_secs() / 3600 })
}

fn check_status(status: StatusCode) -> Result<(), SourceError> {
    if status.is_success() { Ok(()) } else { Err(SourceError::HttpStatus(status)) }
}

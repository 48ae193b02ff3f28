//! HTTP requests for OCSP responses and CRLs.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{RequestBuilder, Url};

use crate::Fetcher;

/// A responder that exceeds this timeout or the size limit is treated as unreachable.
const OCSP_TIMEOUT: Duration = Duration::from_secs(3);
const OCSP_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a CRL. A source with a larger one is treated as unreachable.
const LIST_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Whether a URL is allowed in the settings, which are stored in plaintext.
pub(super) fn is_plain_url(url: &str) -> bool {
    Url::parse(url)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.password().is_none())
}

pub(super) async fn ocsp(fetcher: &Fetcher, url: &str, der: Vec<u8>) -> Result<Vec<u8>, String> {
    let request = fetcher.post(url).header(CONTENT_TYPE, "application/ocsp-request");
    body(fetcher, request.body(der).timeout(OCSP_TIMEOUT), OCSP_BYTES_MAX).await
}

pub(super) async fn list(fetcher: &Fetcher, url: &str) -> Result<Vec<u8>, String> {
    body(fetcher, fetcher.get(url), LIST_BYTES_MAX).await
}

async fn body(
    fetcher: &Fetcher,
    request: RequestBuilder,
    bytes_max: usize,
) -> Result<Vec<u8>, String> {
    match Box::pin(fetcher.send(request, bytes_max)).await {
        Ok((status, body)) if status.is_success() => Ok(body),
        Ok((status, _)) => Err(format!("the server returned {status}")),
        Err(error) => Err(error.to_string()),
    }
}

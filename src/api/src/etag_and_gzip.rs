//! Reduces response sizes: 304 for content that the client has cached, and gzip for large responses
//! (RFC 9110 §13.1.2, §12.5.3).

use std::io::{self, Write};

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use peat_gateway_control::Error;
use peat_gateway_crypto::sha256;

use super::problem::Failure;

/// Minimum size for compression. Smaller responses already fit in one packet.
const COMPRESSED_BYTES_MIN: usize = 1024;
/// Routes whose response changes only with the revision. Other routes with an entity tag also return
/// counters, such as a formation's document count, which a 304 would leave stale.
const COVERED_BY_REVISION: [&str; 2] = ["/orgs/{org_id}", "/orgs/{org_id}/sinks/{sink_id}"];

/// The response options of a read request: `If-None-Match` and `Accept-Encoding`.
pub(super) struct ResponseOptions {
    if_none_match: Option<HeaderValue>,
    accepts_gzip: bool,
}

impl ResponseOptions {
    /// Parses a request's response options. Returns `None` for a write.
    pub(super) fn of(request: &Request) -> Option<Self> {
        request.method().is_safe().then(|| Self {
            if_none_match: request.headers().get(header::IF_NONE_MATCH).cloned(),
            accepts_gzip: accepts(request.headers().get(header::ACCEPT_ENCODING), "gzip"),
        })
    }

    /// Adds an entity tag to a response, converts it to a 304, or compresses it. Streams are left unchanged, as
    /// are responses with secrets, whose compressed length would leak information about them.
    pub(super) async fn apply(self, route: &str, response: Response) -> Response {
        if !is_buffered_and_cacheable(&response) {
            return response;
        }
        match response.headers().get(header::ETAG).and_then(|tag| tag.to_str().ok()) {
            Some(tag)
                if has_tag(self.if_none_match.as_ref(), tag)
                    && COVERED_BY_REVISION.contains(&route) =>
            {
                not_modified(response)
            }
            Some(_) => response,
            // Boxed, so that the future of every other request stays small.
            None => Box::pin(self.by_content(response))
                .await
                .unwrap_or_else(|error| Failure(error).into_response()),
        }
    }

    async fn by_content(self, response: Response) -> Result<Response, Error> {
        let (mut parts, body) = response.into_parts();
        let mut bytes = to_bytes(body, usize::MAX).await.map_err(Error::internal)?;
        // A cache keeps headers that a 304 omits, so the tag must change when a page no longer has a next page.
        let more = if parts.headers.contains_key(header::LINK) { "+" } else { "" };
        let tag = format!("W/\"{}{more}\"", fingerprint(&bytes));
        parts.headers.insert(header::ETAG, HeaderValue::from_str(&tag).map_err(Error::internal)?);
        parts.headers.append(header::VARY, HeaderValue::from_static("accept-encoding"));
        if has_tag(self.if_none_match.as_ref(), &tag) {
            return Ok(not_modified(Response::from_parts(parts, Body::empty())));
        }
        if self.accepts_gzip && bytes.len() >= COMPRESSED_BYTES_MIN {
            let packed = tokio::task::spawn_blocking(move || gzip(&bytes)).await;
            bytes = packed.map_err(Error::internal)?.map_err(Error::internal)?;
            parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            parts.headers.remove(header::CONTENT_LENGTH);
        }
        Ok(Response::from_parts(parts, bytes.into()))
    }
}

fn is_buffered_and_cacheable(response: &Response) -> bool {
    let has = |name, value: &str| response.headers().get(name).is_some_and(|found| found == value);
    response.status() == StatusCode::OK
        && has(header::CONTENT_TYPE, "application/json")
        && !has(header::CACHE_CONTROL, "no-store")
        && response.body().size_hint().exact().is_some()
}

fn not_modified(mut response: Response) -> Response {
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|_| Body::empty())
}

fn gzip(bytes: &[u8]) -> io::Result<Bytes> {
    // Level 1 has fixed codes only, which can't shrink the hexadecimal digits of keys and certificates.
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(2));
    encoder.write_all(bytes)?;
    encoder.finish().map(Bytes::from)
}

/// Returns a content hash of 16 hexadecimal digits, which is the same on every node.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(&sha256::digest(bytes)[..8])
}

/// Whether an `If-None-Match` header contains a tag, using weak comparison.
pub(super) fn has_tag(known: Option<&HeaderValue>, tag: &str) -> bool {
    items(known)
        .any(|item| item == "*" || item.trim_start_matches("W/") == tag.trim_start_matches("W/"))
}

/// Whether an `Accept` or `Accept-Encoding` header lists a value with a weight above zero.
pub(super) fn accepts(accepted: Option<&HeaderValue>, name: &str) -> bool {
    let is_zero =
        |part: &str| part.strip_prefix("q=").is_some_and(|weight| weight.parse() == Ok(0.0_f32));
    items(accepted).any(|item| {
        let mut parts = item.split(';').map(str::trim);
        parts.next().is_some_and(|first| first.eq_ignore_ascii_case(name)) && !parts.any(is_zero)
    })
}

fn items(list: Option<&HeaderValue>) -> impl Iterator<Item = &str> {
    list.and_then(|list| list.to_str().ok())
        .into_iter()
        .flat_map(|list| list.split(','))
        .map(str::trim)
}

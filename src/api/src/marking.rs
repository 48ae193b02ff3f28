//! Adds the classification banner to every file and to every page that the server renders.
//!
//! This is decided by a response's headers and not by its route, so a new export or page is marked without knowing it.

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use peat_gateway_api_types::Banner;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::Api;
use super::problem::Failure;

/// The header with the banner's text, as percent-encoded UTF-8.
const BANNER: HeaderName = HeaderName::from_static("x-peat-banner");
const ENCODED: &AsciiSet = &CONTROLS.add(b'%');
/// Maximum length of a banner in a file's name. A longer one is left out, because part of a marking would mislead.
const FILE_PREFIX_BYTES_MAX: usize = 64;

/// Marks a response if it is a file or a page.
pub(super) async fn mark(api: &Api, response: Response) -> Response {
    let is_file = response.headers().contains_key(header::CONTENT_DISPOSITION);
    let content_type = response.headers().get(header::CONTENT_TYPE);
    let is_page = content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    if !is_file && !is_page {
        return response;
    }
    // Boxed, because few of the requests that pass through here need the room.
    match Box::pin(api.service.settings.banner()).await {
        Ok(None) => response,
        Ok(Some(banner)) if is_file => mark_file(response, &banner),
        Ok(Some(banner)) => Box::pin(mark_page(response, &banner)).await,
        Err(error) if is_file => Failure(error).into_response(),
        // These pages have no data, and may be reporting this very failure.
        Err(_) => response,
    }
}

fn mark_file(mut response: Response, banner: &Banner) -> Response {
    let headers = response.headers_mut();
    let encoded = utf8_percent_encode(&banner.text, ENCODED).to_string();
    if let Ok(value) = HeaderValue::try_from(encoded) {
        headers.insert(BANNER, value);
    }
    if let Some(value) = prefixed_disposition(headers, &banner.text) {
        headers.insert(header::CONTENT_DISPOSITION, value);
    }
    response
}

/// Puts the banner's words in front of the file's name, which is the only place that every format has.
fn prefixed_disposition(headers: &HeaderMap, text: &str) -> Option<HeaderValue> {
    let words = text.split(|one: char| !one.is_alphanumeric()).filter(|word| !word.is_empty());
    let prefix = Vec::from_iter(words).join("-");
    if !prefix.is_ascii() || !(1..=FILE_PREFIX_BYTES_MAX).contains(&prefix.len()) {
        return None;
    }
    let disposition = headers.get(header::CONTENT_DISPOSITION)?.to_str().ok()?;
    disposition.replacen("filename=\"", &format!("filename=\"{prefix}_"), 1).try_into().ok()
}

/// Inserts the banner before the `<main>` of an uncompressed page.
pub(super) async fn mark_page(response: Response, banner: &Banner) -> Response {
    let Banner { text, color, text_color, .. } = banner;
    // Attributes set the colors, because the content security policies of these pages allow no styles.
    let marked = format!(
        "<header><table role=\"presentation\" width=\"100%\" bgcolor=\"{color}\"><tr><td align=\"center\">\
         <font color=\"{text_color}\"><b>{}</b></font></table></header><main>",
        escape_html(text)
    );
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::ETAG);
    // The body is a short text in memory, so reading it can't fail.
    let page = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let page = String::from_utf8_lossy(&page).replacen("<main>", &marked, 1);
    Response::from_parts(parts, Body::from(page))
}

/// Escapes text for an element's content or a double-quoted attribute.
pub(super) fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&lt;").replace('>', "&gt;")
}

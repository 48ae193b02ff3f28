//! Security headers, which restrict what a browser can do with a response.

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};

/// The content security policy for all responses except the UI page.
pub(super) const DENY_ALL_POLICY: &str = "default-src 'none'; frame-ancestors 'none'";

const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
const OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");

/// Adds any missing security headers. Each header adds overhead to every request, so a response gets
/// only the relevant ones.
pub(super) fn protect(method: &Method, headers: &mut HeaderMap) {
    let is_data =
        headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().ends_with(b"json"));
    let mut add = |name: HeaderName, value| {
        headers.entry(name).or_insert(value);
    };
    add(header::CONTENT_SECURITY_POLICY, const { HeaderValue::from_static(DENY_ALL_POLICY) });
    add(header::X_CONTENT_TYPE_OPTIONS, const { HeaderValue::from_static("nosniff") });
    if method.is_safe() {
        add(RESOURCE_POLICY, const { HeaderValue::from_static("same-origin") });
        // A shared cache can't detect that a response is specific to a cookie.
        add(header::CACHE_CONTROL, const { HeaderValue::from_static("private, no-cache") });
    }
    if !is_data {
        add(OPENER_POLICY, HeaderValue::from_static("same-origin"));
        add(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
        add(header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    }
}

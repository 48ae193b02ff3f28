//! Builds the request headers specified in a webhook's credentials.

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};

use crate::sinks::Invalid;
use crate::sinks::credentials::SinkCredentials;

/// Maximum number of custom headers per webhook.
const HEADERS_MAX: usize = 16;
/// Reserved headers that can't be customized, because they belong to the request itself or its signature.
const RESERVED_HEADERS: &[&str] = &[
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "expect",
    "host",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];

/// Returns the custom headers and the `Authorization` header for the bearer token.
pub(super) fn of(credentials: &SinkCredentials) -> Result<HeaderMap, Invalid> {
    let invalid = |predicate: &str| Invalid::of("headers", predicate);
    if credentials.headers.len() > HEADERS_MAX {
        return Err(invalid(&format!("must have at most {HEADERS_MAX} entries")));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in &credentials.headers {
        let name: HeaderName =
            name.parse().map_err(|_| invalid("must have valid HTTP header names"))?;
        if RESERVED_HEADERS.contains(&name.as_str())
            || (name == AUTHORIZATION && credentials.bearer_token.is_some())
        {
            return Err(invalid(&format!("must not include '{name}', which the gateway sets")));
        }
        headers.insert(
            name,
            secret_value(value.expose())
                .ok_or_else(|| invalid("must have valid HTTP header values"))?,
        );
    }
    if let Some(token) = &credentials.bearer_token {
        let value = secret_value(&format!("Bearer {}", without_scheme(token.expose())));
        headers.insert(
            AUTHORIZATION,
            value.ok_or_else(|| {
                Invalid::of("bearer_token", "must contain only printable characters")
            })?,
        );
    }
    Ok(headers)
}

/// Strips the `Bearer` scheme if present, because users often paste the whole header value.
pub(super) fn without_scheme(bearer: &str) -> &str {
    match bearer.split_once(char::is_whitespace) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
        _ => bearer,
    }
}

/// Returns a header value that is redacted in logs.
fn secret_value(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

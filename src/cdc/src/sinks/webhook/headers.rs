//! The headers that a webhook's credentials ask for.

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};

use crate::sinks::Invalid;
use crate::sinks::credentials::SinkCredentials;

/// Most custom headers of a webhook; more are refused.
const HEADERS_MAX: usize = 16;
/// Headers that a webhook can't have as custom ones: the request's own, and the signature's.
const HEADERS_OF_THE_REQUEST: &[&str] = &[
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

/// Returns the custom headers and the bearer token's.
pub(super) fn of(credentials: &SinkCredentials) -> Result<HeaderMap, Invalid> {
    let refuse = |predicate: &str| Invalid::of("headers", predicate);
    if credentials.headers.len() > HEADERS_MAX {
        return Err(refuse(&format!("may be at most {HEADERS_MAX}")));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in &credentials.headers {
        let name: HeaderName =
            name.parse().map_err(|_| refuse("must have names that HTTP allows"))?;
        if HEADERS_OF_THE_REQUEST.contains(&name.as_str())
            || (name == AUTHORIZATION && credentials.bearer_token.is_some())
        {
            return Err(refuse(&format!("may not name '{name}', which the gateway sets itself")));
        }
        headers.insert(
            name,
            secret_value(value.expose())
                .ok_or_else(|| refuse("must have values that HTTP allows"))?,
        );
    }
    if let Some(token) = &credentials.bearer_token {
        let value = secret_value(&format!("Bearer {}", without_scheme(token.expose())));
        headers.insert(
            AUTHORIZATION,
            value
                .ok_or_else(|| Invalid::of("bearer_token", "may hold only printable characters"))?,
        );
    }
    Ok(headers)
}

/// Returns the token of a text that may be the whole header's value, as people copy it.
pub(super) fn without_scheme(bearer: &str) -> &str {
    match bearer.split_once(char::is_whitespace) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
        _ => bearer,
    }
}

/// A header value that is not shown in logs.
fn secret_value(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

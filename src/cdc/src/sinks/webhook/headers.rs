//! Builds the request headers specified in a webhook's credentials.

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};

use crate::sinks::Invalid;
use crate::sinks::credentials::{SecretText, SinkCredentials};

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

/// Returns the custom headers and the `Authorization` header for the bearer token or the user.
pub(super) fn of(credentials: &SinkCredentials) -> Result<HeaderMap, Invalid> {
    let invalid = |predicate: &str| Invalid::of("headers", predicate);
    if credentials.headers.len() > HEADERS_MAX {
        return Err(invalid(&format!("must have at most {HEADERS_MAX} entries")));
    }
    check_one_authorization(credentials)?;
    let mut headers = HeaderMap::new();
    for (name, value) in &credentials.headers {
        let name: HeaderName =
            name.parse().map_err(|_| invalid("must have valid HTTP header names"))?;
        if RESERVED_HEADERS.contains(&name.as_str()) {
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
    if credentials.user.as_ref().is_some_and(|user| user.expose().contains(':')) {
        return Err(Invalid::of(
            "user",
            "must not contain ':', which ends it in Basic authentication",
        ));
    }
    let basic = credentials.basic_token(str::to_owned).map(SecretText::new);
    if let Some(value) = basic.and_then(|token| secret_value(&format!("Basic {}", token.expose())))
    {
        headers.insert(AUTHORIZATION, value);
    }
    Ok(headers)
}

/// Rejects credentials that specify the `Authorization` header more than once.
fn check_one_authorization(credentials: &SinkCredentials) -> Result<(), Invalid> {
    let has_header =
        credentials.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
    let has_login = credentials.user.is_some() || credentials.password.is_some();
    let login = "a user and password (in the credentials or in the URL)";
    let (field, other) = match (has_header, credentials.bearer_token.is_some(), has_login) {
        (true, true, _) => ("headers", "bearer_token"),
        (true, _, true) => ("headers", login),
        (_, true, true) => ("bearer_token", login),
        _ => return Ok(()),
    };
    Err(Invalid::of(
        field,
        &format!("and {other} both set the 'authorization' header; remove one of them"),
    ))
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

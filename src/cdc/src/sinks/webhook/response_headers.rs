//! Selects which headers of an error response are stored with the dead letter.
//!
//! Dead letters are stored unencrypted, and an endpoint may put a secret in any header. Values are therefore
//! kept only for headers that are known to be safe.

use peat_gateway_state::record::ResponseHeader;
use reqwest::header::HeaderMap;

use crate::sinks::credentials::SinkCredentials;

/// Headers that describe the response or the server. `location` is excluded because URLs can contain tokens.
const SAFE_NAMES: &[&str] = &[
    "accept",
    "accept-post",
    "allow",
    "cache-control",
    "cf-ray",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "date",
    "retry-after",
    "server",
    "traceparent",
    "transfer-encoding",
    "via",
];
/// Suffixes of vendor-specific header names for request IDs and rate limits.
const SAFE_SUFFIXES: &[&str] = &[
    "correlation-id",
    "ratelimit-limit",
    "ratelimit-remaining",
    "ratelimit-reset",
    "request-id",
    "requestid",
    "trace-id",
];

/// Returns the headers to keep. Headers with values come first, so that truncation drops them last.
pub(super) fn sanitize(headers: &HeaderMap, credentials: &SinkCredentials) -> Vec<ResponseHeader> {
    let mut sanitized: Vec<_> = headers
        .iter()
        .map(|(name, value)| {
            let visible = value.to_str().ok().filter(|_| is_safe(name.as_str()));
            ResponseHeader {
                name: name.to_string(),
                value: visible.map(|text| credentials.redact(text)),
            }
        })
        .collect();
    sanitized.sort_by_key(|header| header.value.is_none());
    ResponseHeader::bounded(sanitized)
}

fn is_safe(name: &str) -> bool {
    SAFE_NAMES.contains(&name) || SAFE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::credentials::SecretText;

    #[test]
    fn cookies_unknown_headers_and_echoed_credentials_are_withheld() {
        let bearer_token = Some(SecretText::new("sesame"));
        let credentials = SinkCredentials { bearer_token, ..SinkCredentials::default() };
        for (name, value, visible) in [
            ("x-amzn-requestid", "r-17", Some("r-17")),
            ("via", "proxy for sesame", Some("proxy for [hidden]")),
            ("set-cookie", "session=1", None),
            ("location", "/login?ticket=1", None),
            ("x-vendor-key", "1", None),
        ] {
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            let expected =
                ResponseHeader { name: name.to_owned(), value: visible.map(str::to_owned) };
            assert_eq!(sanitize(&headers, &credentials), [expected]);
        }
    }
}

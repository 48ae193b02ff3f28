//! Tells the page about the map's tile server, and allows the page to load images from it.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;

const URL: HeaderName = HeaderName::from_static("x-peat-tile-url");
const CREDIT: HeaderName = HeaderName::from_static("x-peat-tile-credit");

/// A tile server.
#[derive(Clone, Debug)]
pub(crate) struct MapTiles {
    origin: String,
    /// Percent-encoded, because a header can't hold a credit's `©`.
    headers: HeaderMap,
}

impl MapTiles {
    /// Returns `None` if `template` isn't a URL.
    pub(crate) fn new(template: &str, credit: &str) -> Option<Self> {
        let mut headers = HeaderMap::new();
        for (name, text) in [(URL, template), (CREDIT, credit)] {
            let encoded = utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
            headers.insert(name, HeaderValue::try_from(encoded).ok()?);
        }
        Some(Self { origin: Url::parse(template).ok()?.origin().ascii_serialization(), headers })
    }

    /// Adds the server to the headers of the page.
    pub(super) fn announce(&self, headers: &mut HeaderMap) {
        let policy = headers.get(header::CONTENT_SECURITY_POLICY).and_then(|one| one.to_str().ok());
        let extended =
            policy.map(|one| one.replacen("img-src", &format!("img-src {}", self.origin), 1));
        if let Some(Ok(policy)) = extended.map(HeaderValue::try_from) {
            headers.insert(header::CONTENT_SECURITY_POLICY, policy);
        }
        headers.extend(self.headers.clone());
    }
}

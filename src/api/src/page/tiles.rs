//! Tells the page where the map's tiles are, and allows the page to load images from a tile server.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;

const URL: HeaderName = HeaderName::from_static("x-peat-tile-url");
const CREDIT: HeaderName = HeaderName::from_static("x-peat-tile-credit");
const ARCHIVE: HeaderName = HeaderName::from_static("x-peat-tile-archive");

/// The source of the map's tiles.
#[derive(Clone, Debug)]
pub(crate) struct MapTiles {
    /// The origin of a tile server.
    origin: Option<String>,
    headers: HeaderMap,
}

impl MapTiles {
    /// Describes a tile server. Returns `None` if `template` isn't a URL.
    pub(crate) fn server(template: &str, credit: &str) -> Option<Self> {
        let origin = Url::parse(template).ok()?.origin().ascii_serialization();
        Some(Self { origin: Some(origin), headers: encode([(URL, template), (CREDIT, credit)])? })
    }

    /// Describes the node's own archive. The file's path stays private, because the page is public.
    pub(crate) fn archive(credit: &str) -> Option<Self> {
        Some(Self { origin: None, headers: encode([(ARCHIVE, "true"), (CREDIT, credit)])? })
    }

    /// Adds the source to the headers of the page.
    pub(super) fn announce(&self, headers: &mut HeaderMap) {
        let policy = headers.get(header::CONTENT_SECURITY_POLICY).and_then(|one| one.to_str().ok());
        if let Some(origin) = &self.origin
            && let Some(policy) = policy
            && let Ok(extended) =
                policy.replacen("img-src", &format!("img-src {origin}"), 1).parse()
        {
            headers.insert(header::CONTENT_SECURITY_POLICY, extended);
        }
        headers.extend(self.headers.clone());
    }
}

/// Percent-encodes the values, because a header can't hold a credit's `©`.
fn encode(fields: [(HeaderName, &str); 2]) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, text) in fields {
        let encoded = utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        headers.insert(name, HeaderValue::try_from(encoded).ok()?);
    }
    Some(headers)
}

//! Pagination: page sizes, cursors, and the link to the next page.

use axum::http::Uri;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_api_types::query::PageQuery;
use peat_gateway_control::Error;
use peat_gateway_control::requests::limits::{PAGE_LIMIT_DEFAULT, PAGE_LIMIT_MAX};

use super::query::invalid_parameter;

/// Validated pagination parameters.
pub(super) struct Paging {
    pub(super) limit: usize,
    /// The decoded cursor: the key of the previous page's last item.
    pub(super) cursor: Option<String>,
}

impl TryFrom<PageQuery> for Paging {
    type Error = Error;

    fn try_from(query: PageQuery) -> Result<Self, Error> {
        Ok(Self { cursor: decode_cursor(query.cursor)?, limit: page_limit(query.limit)? })
    }
}

/// Validates the `limit` parameter, and applies its default.
pub(super) fn page_limit(limit: Option<usize>) -> Result<usize, Error> {
    let limit = limit.unwrap_or(PAGE_LIMIT_DEFAULT);
    if (1..=PAGE_LIMIT_MAX).contains(&limit) {
        return Ok(limit);
    }
    Err(invalid_parameter("limit", &format!("must be 1 to {PAGE_LIMIT_MAX}")))
}

/// Encodes the cursor for the page that follows an entry.
pub(super) fn cursor_after(key: &str) -> String {
    URL_SAFE_NO_PAD.encode(key)
}

/// Decodes the `cursor` parameter.
pub(super) fn decode_cursor(cursor: Option<String>) -> Result<Option<String>, Error> {
    let Some(cursor) = cursor else { return Ok(None) };
    let key = URL_SAFE_NO_PAD.decode(cursor).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    key.map(Some).ok_or_else(|| invalid_parameter("cursor", "is not a cursor from a Link header"))
}

/// Returns the URL of the next page: the same request with a different position.
pub(super) fn next_page_url(uri: &Uri, position: &str, value: impl ToString) -> String {
    let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let mut query = form_urlencoded::Serializer::new(String::new());
    // Clients add the consistency parameters to each request, and duplicate parameters are rejected.
    let omitted = [position, "min_index", "consistency", "max_staleness_ms"];
    query.extend_pairs(pairs.filter(|(name, _)| !omitted.contains(&&**name)));
    format!("{}?{}", uri.path(), query.append_pair(position, &value.to_string()).finish())
}

//! The scope filter and pagination links shared by listings that span organizations and formations.

use axum::http::{HeaderMap, Uri};
use peat_gateway_control::reach::Reach;
use peat_gateway_control::{Error, Page, Reply};
use serde::de::DeserializeOwned;
use serde::de::value::{Error as WordError, StrDeserializer};
use utoipa::IntoParams;

use super::request::{Parameters, QueryPairs, cursor_after, invalid_parameter};
use super::response::ApiResponse;

/// Filters a listing by formation. Without a filter, it covers all formations that the caller can read.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ScopeQuery {
    /// Only formations of this organization.
    org_id: Option<String>,
    /// Only formations with this ID.
    app_id: Option<String>,
}

impl Parameters for ScopeQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self { org_id: pairs.take("org_id"), app_id: pairs.take("app_id") })
    }
}

impl From<ScopeQuery> for Reach {
    fn from(query: ScopeQuery) -> Self {
        Self { org: query.org_id, app: query.app_id }
    }
}

impl<A: Parameters, B: Parameters, C: Parameters> Parameters for (A, B, C) {
    fn take(pairs: &mut QueryPairs, headers: &HeaderMap) -> Result<Self, Error> {
        Ok((A::take(pairs, headers)?, B::take(pairs, headers)?, C::take(pairs, headers)?))
    }
}

/// Parses a parameter value as an enum variant. The error lists the valid variants.
pub(super) fn word<T: DeserializeOwned>(name: &str, text: &str) -> Result<T, Error> {
    T::deserialize(StrDeserializer::<WordError>::new(text.trim()))
        .map_err(|error| invalid_parameter(name, &format!("has an {error}")))
}

/// Builds the response for one page. Its link repeats the request with the cursor after the last item.
pub(super) fn paged<T, V>(
    uri: &Uri,
    reply: Reply<Page<T>>,
    key: impl Fn(&T) -> String,
    show: impl Fn(T) -> V,
) -> ApiResponse<Vec<V>> {
    let next = reply.value.items.last().filter(|_| reply.value.more).map(|last| {
        let asked = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(asked.filter(|(name, _)| name != "cursor"))
            .append_pair("cursor", &cursor_after(&key(last)))
            .finish();
        format!("{}?{query}", uri.path())
    });
    ApiResponse::of(reply, |page| page.items.into_iter().map(show).collect()).followed_by(next)
}

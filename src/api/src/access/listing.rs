//! The query parameters and pagination shared by all access control listings.

use axum::http::HeaderMap;
use peat_gateway_control::access::Listing;
use peat_gateway_control::{Error, Page, Reply};
use peat_gateway_state::ids::ScopedId;
use utoipa::IntoParams;

use crate::request::{PageQuery, Parameters, QueryPairs, cursor_after};
use crate::response::ApiResponse;

/// Filters a listing by owner.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct OwnerQuery {
    /// Only records of this organization. Default: all that the caller can read.
    org_id: Option<String>,
}

impl Parameters for Listing {
    fn take(pairs: &mut QueryPairs, headers: &HeaderMap) -> Result<Self, Error> {
        let owner = OwnerQuery { org_id: pairs.take("org_id") };
        let PageQuery { limit, cursor } = PageQuery::take(pairs, headers)?;
        Ok(Self { org_id: owner.org_id, after: cursor, limit })
    }
}

/// Builds the response for one page of the listing at `path`, with a link to the next page.
pub(super) fn page<T, V: From<T>>(
    path: &str,
    listing: &Listing,
    reply: Reply<Page<T>>,
    id: fn(&T) -> ScopedId,
) -> ApiResponse<Vec<V>> {
    let next = reply.value.items.last().filter(|_| reply.value.more).map(|last| {
        let owner = listing.org_id.as_ref().map(|org| format!("org_id={org}&")).unwrap_or_default();
        format!(
            "{path}?{owner}limit={}&cursor={}",
            listing.limit,
            cursor_after(&id(last).to_string())
        )
    });
    ApiResponse::of(reply, |page| page.items.into_iter().map(V::from).collect()).followed_by(next)
}

//! Routes for the size and the retention of an organization's document history.

use axum::extract::State;
use peat_gateway_api_types::{HistoryRetentionBody, HistoryView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_history))
        .routes(routes!(set_history_retention, delete_history_retention))
}

/// Returns the size of an organization's document history, and its retention setting.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/history",
    tag = "organizations",
    responses((status = 200, body = HistoryView))
)]
async fn get_history(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<HistoryView> {
    // The usage changes without a new revision, so the revision can't serve as the `ETag`.
    Ok(ApiResponse::of(api.service.history.get(&request.call, &org).await?, |history| history))
}

/// Replaces the retention setting. The leader then permanently deletes the history beyond its limits. Under the
/// two-person rule, a stricter setting requires an approval of `limit_history` with the same limits.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/history/retention",
    tag = "organizations",
    request_body = HistoryRetentionBody,
    responses((status = 200, body = HistoryView))
)]
async fn set_history_retention(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<HistoryRetentionBody>>,
) -> HandlerResult<HistoryView> {
    let Body(retention) = request.body;
    let call = &request.call;
    let revision = request.expected_revision;
    let reply =
        api.service.history.set_retention(call, &org, revision, Some(retention.into())).await?;
    Ok(ApiResponse::of(reply, |history| history))
}

/// Removes the retention setting, so that no further history is deleted.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/history/retention",
    tag = "organizations",
    responses((status = 204))
)]
async fn delete_history_retention(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let call = &request.call;
    let revision = request.expected_revision;
    let reply = api.service.history.set_retention(call, &org, revision, None).await?;
    Ok(ApiResponse::no_content(reply.map(drop)))
}

//! Routes for the keys that encrypt secrets.

use std::collections::BTreeMap;

use axum::extract::State;
use peat_gateway_api_types::{KeysView, RewrapOrder, RewrapView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{OptionalBody, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::keys::keys_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_keys))
        .routes(routes!(get_keys_in_use))
        .routes(routes!(rotate_keys))
        .routes(routes!(rewrap_keys))
}

/// Returns the active encryption key, each node's keys, and the progress of the most recent rewrap.
#[utoipa::path(
    get,
    path = "/cluster/keys",
    tag = "cluster",
    responses((status = 200, body = KeysView))
)]
async fn get_keys(State(api): State<Api>, request: ReadRequest<()>) -> HandlerResult<KeysView> {
    Ok(ApiResponse::of(api.service.keys.status(&request.call).await?, keys_view))
}

/// Counts encrypted secrets by the name of their encryption key. Reads every encrypted secret.
#[utoipa::path(
    get,
    path = "/cluster/keys/in-use",
    tag = "cluster",
    responses((status = 200, body = BTreeMap<String, u64>))
)]
async fn get_keys_in_use(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<BTreeMap<String, u64>> {
    Ok(ApiResponse::of(api.service.keys.usage(&request.call).await?, |keys| keys))
}

/// Makes this node's configured key the active encryption key, and rewraps every secret. If that key is
/// already active, its provider first creates a new version.
#[utoipa::path(
    post,
    path = "/cluster/keys/rotate",
    tag = "cluster",
    request_body = Option<RewrapOrder>,
    responses((status = 200, body = RewrapView))
)]
async fn rotate_keys(
    State(api): State<Api>,
    request: WriteRequest<OptionalBody<RewrapOrder>>,
) -> HandlerResult<RewrapView> {
    let OptionalBody(RewrapOrder { rows_per_second }) = request.body;
    let reply = api.service.keys.rotate(&request.call, rows_per_second).await?;
    Ok(ApiResponse::of(reply, RewrapView::from))
}

/// Rewraps every secret that isn't encrypted with the latest version of the active encryption key.
#[utoipa::path(
    post,
    path = "/cluster/keys/rewrap",
    tag = "cluster",
    request_body = Option<RewrapOrder>,
    responses((status = 200, body = RewrapView))
)]
async fn rewrap_keys(
    State(api): State<Api>,
    request: WriteRequest<OptionalBody<RewrapOrder>>,
) -> HandlerResult<RewrapView> {
    let OptionalBody(RewrapOrder { rows_per_second }) = request.body;
    let reply = api.service.keys.rewrap(&request.call, rows_per_second).await?;
    Ok(ApiResponse::of(reply, RewrapView::from))
}

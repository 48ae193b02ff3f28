//! The route for finishing an upgrade.

use axum::extract::State;
use peat_gateway_api_types::{RaisedView, UpgradeOrder};
use peat_gateway_control::cluster::members::node_id;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{OptionalBody, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::upgrade::raised_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(finish_upgrade))
}

/// Finishes an upgrade by raising the cluster version to the newest that every member supports. Older
/// builds can't rejoin afterward. The request is idempotent.
#[utoipa::path(
    post,
    path = "/cluster/upgrade",
    tag = "cluster",
    request_body = Option<UpgradeOrder>,
    responses((status = 200, body = RaisedView))
)]
async fn finish_upgrade(
    State(api): State<Api>,
    request: WriteRequest<OptionalBody<UpgradeOrder>>,
) -> HandlerResult<RaisedView> {
    let OptionalBody(UpgradeOrder { without }) = request.body;
    let without = without.iter().map(|id| node_id(id)).collect::<Result<_, _>>()?;
    Ok(ApiResponse::of(api.service.upgrades.finish(&request.call, without).await?, raised_view))
}

//! Routes that move an organization to a new cluster.

use axum::extract::State;
use axum::response::Response;
use peat_gateway_api_types::{AcceptanceBody, HandoverBody, MoveView};
use peat_gateway_control::Call;
use peat_gateway_state::command::MoveStep;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::problem::Failure;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::{Api, snapshot};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_move, begin_move, cancel_move))
        .routes(routes!(get_move_snapshot))
        .routes(routes!(hand_over_organization))
        .routes(routes!(accept_organization))
}

/// Returns how far the organization's move to another cluster has come.
#[utoipa::path(get, path = "/orgs/{org_id}/move", tag = "organizations", responses((status = 200, body = MoveView)))]
async fn get_move(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<MoveView> {
    Ok(ApiResponse::of(api.service.moves.get(&request.call, &org).await?, |view| view))
}

/// Stops the organization, so that it can be moved to a new cluster. It then accepts no changes, from clients or
/// devices, and delivers nothing. Falls under the two-person rule.
#[utoipa::path(post, path = "/orgs/{org_id}/move", tag = "organizations", responses((status = 200, body = MoveView)))]
async fn begin_move(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<MoveView> {
    step(&api, &request.call, &org, MoveStep::Begin).await
}

/// Cancels a move before its handover, and resumes the organization. The move's snapshot becomes useless.
#[utoipa::path(delete, path = "/orgs/{org_id}/move", tag = "organizations", responses((status = 200, body = MoveView)))]
async fn cancel_move(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<MoveView> {
    step(&api, &request.call, &org, MoveStep::Cancel).await
}

/// Streams the snapshot from which `peat-gateway snapshot restore` creates a stopped organization's new cluster.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/move/snapshot",
    tag = "organizations",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream"))
)]
async fn get_move_snapshot(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> Result<Response, Failure> {
    let permit = api.service.capacity.snapshots.take()?;
    Ok(snapshot::download(&api, api.service.moves.export(&request.call, &org).await?.value, permit))
}

/// Permanently gives a stopped organization to the cluster that issued the receipt, and returns that cluster's release
/// code. Repeating the request returns the same code.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/move/handover",
    tag = "organizations",
    request_body = HandoverBody,
    responses((status = 200, body = MoveView))
)]
async fn hand_over_organization(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<HandoverBody>>,
) -> HandlerResult<MoveView> {
    let HandoverBody { receipt, replace, .. } = &request.body.0;
    step(
        &api,
        &request.call,
        &org,
        MoveStep::HandOver { receipt: normalized(receipt), replaces: *replace },
    )
    .await
}

/// Starts an organization that has arrived in this cluster.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/move/acceptance",
    tag = "organizations",
    request_body = AcceptanceBody,
    responses((status = 200, body = MoveView))
)]
async fn accept_organization(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<AcceptanceBody>>,
) -> HandlerResult<MoveView> {
    step(&api, &request.call, &org, MoveStep::Accept(normalized(&request.body.0.release_code)))
        .await
}

async fn step(api: &Api, call: &Call, org: &str, step: MoveStep) -> HandlerResult<MoveView> {
    Ok(ApiResponse::of(api.service.moves.step(call, org, step).await?, |view| view))
}

/// Across an air gap, a receipt or code is copied by hand.
fn normalized(text: &str) -> String {
    text.split_whitespace().collect::<String>().to_ascii_lowercase()
}

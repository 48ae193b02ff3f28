//! What a sink's destination lacks: explanations, backfills, repairs, and the consequences of an update.

use axum::extract::State;
use peat_gateway_api_types::query::{DeliveryQuery, DocumentKeyQuery};
use peat_gateway_api_types::schemas::SinkPatch;
use peat_gateway_api_types::{
    BackfillBody, DeliveryExplanation, RecentEvents, RepairDecision, SinkCoverage, SinkSpec,
    SinkUpdatePreview,
};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest, document_key};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_sink_coverage))
        .routes(routes!(explain_delivery))
        .routes(routes!(list_recent_events))
        .routes(routes!(start_backfill, dismiss_backfill))
        .routes(routes!(decide_repair))
        .routes(routes!(preview_sink_update))
}

/// Returns the parts of the journal that a sink has skipped, its unfinished backfills, and a pending repair.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/coverage",
    tag = "sinks",
    responses((status = 200, body = SinkCoverage))
)]
async fn get_sink_coverage(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<SinkCoverage> {
    let reply = api.service.sinks.coverage(&request.call, (&org, &sink)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Returns whether a sink has a document's latest change and, if not, why. There is one item for each formation that has
/// a document with this key.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/deliveries/{document_id}",
    tag = "sinks",
    params(DocumentKeyQuery, DeliveryQuery),
    responses((status = 200, body = [DeliveryExplanation]))
)]
async fn explain_delivery(
    State(api): State<Api>,
    Ids((org, sink, key)): Ids<(String, String, String)>,
    request: ReadRequest<(DeliveryQuery, DocumentKeyQuery)>,
) -> HandlerResult<Vec<DeliveryExplanation>> {
    let (query, key_query) = request.parameters;
    let key = document_key(key, key_query)?;
    let document = (query.app_id.as_deref(), key.as_str());
    let reply = api.service.sinks.explain(&request.call, (&org, &sink), document).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Lists the latest events that a sink has delivered. They are read from the journal, with the sink's filter and redaction
/// applied, so snapshots from a backfill or a catch-up aren't among them.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/recent-events",
    tag = "sinks",
    responses((status = 200, body = RecentEvents))
)]
async fn list_recent_events(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<RecentEvents> {
    let reply = api.service.sinks.recent_events(&request.call, &org, &sink).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Starts to send a sink a snapshot of each document that it lacks, between its other events.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/backfill",
    tag = "sinks",
    request_body = BackfillBody,
    responses((status = 200, body = SinkCoverage))
)]
async fn start_backfill(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<BackfillBody>>,
) -> HandlerResult<SinkCoverage> {
    let reply = api.service.sinks.backfill(&request.call, (&org, &sink), request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Cancels a sink's backfills, and ends its warning about the documents that it lacks.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/sinks/{sink_id}/backfill",
    tag = "sinks",
    responses((status = 200, body = SinkCoverage))
)]
async fn dismiss_backfill(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<SinkCoverage> {
    let reply = api.service.sinks.dismiss_backfill(&request.call, (&org, &sink)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Starts or declines the repair that a sink with `confirm_repairs` waits for.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/repair",
    tag = "sinks",
    request_body = RepairDecision,
    responses((status = 200, body = SinkCoverage))
)]
async fn decide_repair(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<RepairDecision>>,
) -> HandlerResult<SinkCoverage> {
    let reply = api
        .service
        .sinks
        .decide_repair(&request.call, (&org, &sink), !request.body.0.decline)
        .await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Returns what an update would expose, drop or resume, and whether it would need a backfill. Changes nothing.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/preview",
    tag = "sinks",
    request_body = SinkPatch,
    responses((status = 200, body = SinkUpdatePreview))
)]
async fn preview_sink_update(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<SinkSpec>>,
) -> HandlerResult<SinkUpdatePreview> {
    let reply =
        api.service.sinks.preview_update(&request.call, (&org, &sink), request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

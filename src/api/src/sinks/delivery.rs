//! Delivery to a sink: status, attempts, test events, seeks and verification.

use axum::extract::State;
use peat_gateway_api_types::query::DryRunQuery;
use peat_gateway_api_types::schemas::SinkBody;
use peat_gateway_api_types::{
    AttemptView, CursorView, JobView, SeekBody, SinkSpec, SinkStatus, SinkValidationBody,
    SinkValidationView, SinkView, VerifySinkBody,
};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::convert::delivery::{cursor_view, seek};
use crate::convert::sinks::sink_view;
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest, WriteRequestWithQuery};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_cursor))
        .routes(routes!(get_sink_status))
        .routes(routes!(list_attempts))
        .routes(routes!(test_sink))
        .routes(routes!(test_new_sink))
        .routes(routes!(validate_sink))
        .routes(routes!(seek_sink))
        .routes(routes!(verify_sink))
}

/// Returns a sink's position in the journal, and its lag.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/cursor",
    tag = "sinks",
    responses((status = 200, body = CursorView))
)]
async fn get_cursor(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<CursorView> {
    let reply = api.service.sinks.progress(&request.call, &org, &sink).await?;
    Ok(ApiResponse::of(reply, cursor_view))
}

/// Returns a sink's state, when and why it entered that state, and its lag.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/status",
    tag = "sinks",
    responses((status = 200, body = SinkStatus))
)]
async fn get_sink_status(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<SinkStatus> {
    Ok(ApiResponse::of(
        api.service.sinks.status(&request.call, (&org, &sink)).await?,
        SinkStatus::from,
    ))
}

/// Lists a sink's last 100 delivery attempts, newest first.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/attempts",
    tag = "sinks",
    responses((status = 200, body = [AttemptView]))
)]
async fn list_attempts(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<AttemptView>> {
    let reply = api.service.sinks.list_attempts(&request.call, (&org, &sink)).await?;
    Ok(ApiResponse::of(reply, |attempts| {
        attempts.into_iter().rev().map(AttemptView::from).collect()
    }))
}

/// Sends a `test` event from this node through the sink's real client, and returns the result.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/test",
    tag = "sinks",
    responses((status = 200, body = AttemptView))
)]
async fn test_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<AttemptView> {
    Ok(ApiResponse::of(
        api.service.sinks.test(&request.call, (&org, &sink)).await?,
        AttemptView::from,
    ))
}

/// Tests a sink without saving it. Runs the same validation as creating the sink, and sends a `test`
/// event.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/test",
    tag = "sinks",
    request_body = SinkBody,
    responses((status = 200, body = AttemptView))
)]
async fn test_new_sink(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<SinkSpec>>,
) -> HandlerResult<AttemptView> {
    let Body(spec) = request.body;
    Ok(ApiResponse::of(
        api.service.sinks.test_new(&request.call, &org, spec).await?,
        AttemptView::from,
    ))
}

/// Validates a sink without saving it or contacting its destination. The organization and the formations in the
/// filter need not exist yet. A new destination needs the same permissions as when it is saved.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/validate/sink",
    tag = "sinks",
    request_body = SinkValidationBody,
    responses((status = 200, body = SinkValidationView))
)]
async fn validate_sink(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<SinkValidationBody>>,
) -> HandlerResult<SinkValidationView> {
    let Body(SinkValidationBody { sink, keep_destination }) = request.body;
    let reply =
        api.service.sinks.validate_spec(&request.call, &org, sink, keep_destination).await?;
    Ok(ApiResponse::of(reply, |sink_type| SinkValidationView { sink_type }))
}

/// Moves a sink's cursor. Events from that position onward are delivered, even if they were delivered
/// before, and earlier events are skipped. Dead letters are retained. A time in the future is rejected.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/seek",
    tag = "sinks",
    params(DryRunQuery),
    request_body = SeekBody,
    responses((status = 200, body = SinkView))
)]
async fn seek_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<Body<SeekBody>, DryRunQuery>,
) -> HandlerResult<SinkView> {
    let WriteRequest { call, body: Body(SeekBody { to }), expected_revision } = request;
    let seek = seek(to);
    let sinks = &api.service.sinks;
    if query.dry_run == Some(true) {
        let reply = sinks.preview_seek(&call, &org, &sink, expected_revision, seek).await?;
        return Ok(ApiResponse::of(reply, |(sink, effects)| {
            let mut view = sink_view(sink);
            view.effects = Some(effects);
            view
        }));
    }
    let reply = sinks.seek(&call, &org, &sink, expected_revision, seek).await?;
    let revision = reply.value.revision;
    Ok(ApiResponse::of(reply, sink_view).tagged(revision))
}

/// Starts a job that compares a sink's destination with the gateway, document by document, and optionally
/// repairs it. Webhook, file and MQTT sinks can't be verified.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/verify",
    tag = "sinks",
    request_body = VerifySinkBody,
    responses((status = 201, body = JobView))
)]
async fn verify_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<VerifySinkBody>>,
) -> HandlerResult<JobView> {
    let Body(VerifySinkBody { repair }) = request.body;
    let reply = api.service.jobs.verify_sink(&request.call, (&org, &sink), repair).await?;
    let location = format!("/jobs/{}", reply.value.job_id);
    Ok(ApiResponse::of(reply, |job| job).created(&location))
}

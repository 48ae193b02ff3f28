//! Routes for a sink's dead letters.

use axum::extract::State;
use peat_gateway_api_types::query::DeadLettersQuery;
use peat_gateway_api_types::{CountView, DiscardBody, LetterView, OpenedLetterView, RedriveBody};
use peat_gateway_control::Error;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::DeadLetterSelector;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::convert::dead_letters::{dead_letter_with_event, selection};
use crate::paging::page_limit;
use crate::query::invalid_parameter;
use crate::request::{Body, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_letters))
        .routes(routes!(get_letter))
        .routes(routes!(redrive_letters))
        .routes(routes!(discard_letters))
}

/// Lists a sink's dead letters by sequence number.
///
/// An event that the sink permanently rejects is removed from the queue, so that other deliveries can continue.
/// With `order: strict`, it blocks later events of the same document. A sink is suspended when it reaches the
/// limit of 10,000 dead letters.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters",
    tag = "sinks",
    params(DeadLettersQuery),
    responses((status = 200, body = [LetterView]))
)]
async fn list_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<DeadLettersQuery>,
) -> HandlerResult<Vec<LetterView>> {
    let limit = page_limit(request.parameters.limit)?;
    if request.parameters.answer.as_deref() == Some("") {
        return Err(invalid_parameter("answer", "is empty").into());
    }
    // The link to the next page repeats the page size and the filters.
    let repeated =
        DeadLettersQuery { after: None, limit: Some(limit), ..request.parameters.clone() };
    let repeated = serde_urlencoded::to_string(repeated).map_err(Error::internal)?;
    let DeadLettersQuery { after, app_id, document_id, answer, from, until, .. } =
        request.parameters;
    let choice = DeadLetterSelector {
        sequences: Vec::new(),
        app_id: app_id.map(AppId::from_trusted),
        document: document_id.map(DocumentKey::from_trusted),
        answer,
        from,
        until,
    };
    let reply =
        api.service.dead_letters.list(&request.call, (&org, &sink), &choice, after, limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        format!("/orgs/{org}/sinks/{sink}/dead-letters?{repeated}&after={}", last.sequence)
    });
    Ok(ApiResponse::of(reply, |page| page.items.into_iter().map(LetterView::from).collect())
        .with_next_page(next))
}

/// Returns a dead letter with its event.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/{sequence}",
    tag = "sinks",
    responses((status = 200, body = OpenedLetterView))
)]
async fn get_letter(
    State(api): State<Api>,
    Ids((org, sink, sequence)): Ids<(String, String, u64)>,
    request: ReadRequest<()>,
) -> HandlerResult<OpenedLetterView> {
    let reply = api.service.dead_letters.get(&request.call, (&org, &sink), sequence).await?;
    Ok(ApiResponse::of(reply, dead_letter_with_event))
}

/// Redelivers rejected dead letters, in order per document. Events that they were blocking are delivered
/// afterward.
///
/// If any dead letters were redriven, the `Location` header points to the job that tracks their progress.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/redrive",
    tag = "sinks",
    request_body = RedriveBody,
    responses((status = 200, body = CountView))
)]
async fn redrive_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<RedriveBody>>,
) -> HandlerResult<CountView> {
    let Body(RedriveBody { which, dry_run }) = request.body;
    let of = (org.as_str(), sink.as_str());
    let reply =
        api.service.dead_letters.redrive(&request.call, of, selection(which)?, dry_run).await?;
    let job = api.service.jobs.redrive_job_id(&org, &reply).filter(|_| !dry_run);
    Ok(ApiResponse::of(reply, |letters| CountView { letters }).with_job(job))
}

/// Discards dead letters permanently. Events that they were blocking are then delivered.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/discard",
    tag = "sinks",
    request_body = DiscardBody,
    responses((status = 200, body = CountView))
)]
async fn discard_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<DiscardBody>>,
) -> HandlerResult<CountView> {
    let Body(DiscardBody { which, reason, dry_run }) = request.body;
    let of = (org.as_str(), sink.as_str());
    let choice = selection(which)?;
    let reply =
        api.service.dead_letters.discard(&request.call, of, choice, reason, dry_run).await?;
    Ok(ApiResponse::of(reply, |letters| CountView { letters }))
}

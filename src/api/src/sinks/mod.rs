//! Routes for sinks, the destinations for an organization's events.

mod coverage;
mod dead_letters;
mod delivery;

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::query::{DryRunQuery, ListQuery, PageQuery};
use peat_gateway_api_types::schemas::{SinkBody, SinkPatch};
use peat_gateway_api_types::{CredentialNames, DeletionPreview, SinkSpec, SinkView};
use peat_gateway_control::Reply;
use peat_gateway_control::organizations::removal::Part;
use peat_gateway_control::requests::scope::Scope;
use peat_gateway_control::sinks::WrittenSink;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::convert::sinks::sink_view;
use crate::deletion::{Deletion, delete};
use crate::paging::{Paging, cursor_after};
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};
use crate::selection::{ROWS_MAX, Selection, SinkRow};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_sinks, create_sink))
        .routes(routes!(get_sink, update_sink, delete_sink))
        .routes(routes!(pause_sink))
        .routes(routes!(get_credential_names))
        .routes(routes!(resume_sink))
        .merge(coverage::routes())
        .merge(delivery::routes())
        .merge(dead_letters::routes())
}

fn respond(reply: Reply<WrittenSink>) -> ApiResponse<SinkView> {
    let revision = reply.value.sink.revision;
    let shows_secret = reply.value.signing_secret.is_some();
    let response =
        ApiResponse::of(reply, |WrittenSink { sink, signing_secret, initial_documents }| {
            let mut view = sink_view(sink);
            view.signing_secret = signing_secret.map(|secret| secret.expose().to_owned());
            view.initial_documents = initial_documents;
            view
        })
        .tagged(revision);
    if shows_secret { response.secret() } else { response }
}

/// Lists an organization's sinks by ID.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks",
    tag = "sinks",
    params(PageQuery, ListQuery),
    responses((status = 200, body = [SinkView]))
)]
async fn list_sinks(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    uri: Uri,
    request: ReadRequest<(PageQuery, ListQuery)>,
) -> HandlerResult<Vec<SinkView>> {
    let (page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let all = api.service.sinks.list(&request.call, &org, None, ROWS_MAX).await?;
        let scope = Scope { org: Some(org), app: None };
        let mut flows = api.service.flow.list(&request.call, scope, u64::MAX, None, 1).await?.value;
        // An organization or sink that was deleted between the two reads has no backlog.
        let current = flows.items.pop().and_then(|mut series| series.points.pop());
        let flows = current.map(|point| point.flow.sinks).unwrap_or_default();
        let rows = selection.respond(&uri, all, move |sink| {
            let sink = sink_view(sink);
            let (lag, dead_letters) =
                flows.get(&sink.sink_id).map_or((0, 0), |flow| (flow.behind, flow.dead_letters));
            let name = sink_name(sink.name.as_deref(), &sink.sink_id);
            SinkRow { sink, name, lag, dead_letters }
        });
        return Ok(rows.await?.map(|rows| rows.into_iter().map(|row| row.sink).collect()));
    }
    let reply = api.service.sinks.list(&request.call, &org, cursor.as_deref(), limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(last.sink_id.as_str());
        format!("/orgs/{org}/sinks?limit={limit}&cursor={cursor}")
    });
    Ok(ApiResponse::of(reply, |page| page.items.into_iter().map(sink_view).collect())
        .with_next_page(next))
}

/// Creates a sink. If a webhook has no signing secret, one is generated and returned only in this response.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks",
    tag = "sinks",
    request_body = SinkBody,
    responses((status = 201, body = SinkView))
)]
async fn create_sink(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<SinkSpec>>,
) -> HandlerResult<SinkView> {
    let Body(spec) = request.body;
    let reply = api.service.sinks.create(&request.call, &org, spec).await?;
    let location = format!("/orgs/{org}/sinks/{}", reply.value.sink.sink_id);
    Ok(respond(reply).created(&location))
}

/// Returns a sink, without its credentials.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}",
    tag = "sinks",
    responses((status = 200, body = SinkView))
)]
async fn get_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<SinkView> {
    let reply = api.service.sinks.get(&request.call, &org, &sink).await?;
    let revision = reply.value.revision;
    Ok(ApiResponse::of(reply, sink_view).tagged(revision))
}

/// Updates a sink.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/sinks/{sink_id}",
    tag = "sinks",
    request_body = SinkPatch,
    responses((status = 200, body = SinkView))
)]
async fn update_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<SinkSpec>>,
) -> HandlerResult<SinkView> {
    let WriteRequest { call, body: Body(spec), expected_revision } = request;
    let sinks = &api.service.sinks;
    Ok(respond(sinks.update(&call, (&org, &sink), expected_revision, spec).await?))
}

/// Deletes a sink with its credentials and cursor.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/sinks/{sink_id}",
    tag = "sinks",
    params(DryRunQuery),
    responses((status = 204), (status = 200, body = DeletionPreview, description = "With dry_run: what would be removed"))
)]
async fn delete_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    deletion: Deletion,
) -> HandlerResult<DeletionPreview> {
    delete(&api, &org, Part::Sink(sink), deletion).await
}

/// Pauses delivery to a sink. A paused sink holds its events in the journal.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/pause",
    tag = "sinks",
    responses((status = 200, body = SinkView))
)]
async fn pause_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<SinkView> {
    set_enabled(&api, &org, &sink, request, false).await
}

/// Resumes delivery to a sink from where it stopped. If those events are no longer in the journal, the sink
/// receives the current state of the documents that have changed since.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/resume",
    tag = "sinks",
    responses((status = 200, body = SinkView))
)]
async fn resume_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<SinkView> {
    set_enabled(&api, &org, &sink, request, true).await
}

async fn set_enabled(
    api: &Api,
    org: &str,
    sink: &str,
    request: WriteRequest<Empty>,
    enabled: bool,
) -> HandlerResult<SinkView> {
    let WriteRequest { call, expected_revision, .. } = request;
    let mut spec = SinkSpec::default();
    spec.enabled = Some(enabled);
    let sinks = &api.service.sinks;
    Ok(respond(sinks.update(&call, (org, sink), expected_revision, spec).await?))
}

/// Returns the names of a sink's credentials, and when they were set.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/credentials",
    tag = "sinks",
    responses((status = 200, body = CredentialNames))
)]
async fn get_credential_names(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<CredentialNames> {
    let reply = api.service.sinks.credential_names(&request.call, (&org, &sink)).await?;
    Ok(ApiResponse::of(reply, |(fields, set_at)| CredentialNames {
        fields: fields.into_iter().map(str::to_owned).collect(),
        set_at,
    }))
}

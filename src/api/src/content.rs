//! Routes for how documents end and how they are decoded: policies, erasure, resolution and application keys.

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use peat_gateway_api_types::query::{
    DocumentKeyQuery, DryRunQuery, ErasureQuery, PageQuery, ScopeQuery,
};
use peat_gateway_api_types::{
    ApplicationKeyBody, ApplicationKeyView, DocumentStatus, DocumentTotalsView, PoliciesBody,
    PoliciesView, Resolution, SinkDecoding,
};
use peat_gateway_control::Reply;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::Paging;
use super::request::{
    Body, Empty, Ids, OptionalBody, ReadRequest, WriteRequest, WriteRequestWithQuery, document_key,
};
use super::response::{ApiResponse, HandlerResult};
use super::scope::{paged, parse_scope};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_policies, set_policies))
        .routes(routes!(list_document_totals))
        .routes(routes!(get_document_status))
        .routes(routes!(erase_document))
        .routes(routes!(resolve_document))
        .routes(routes!(get_application_key, set_application_key, delete_application_key))
        .routes(routes!(get_sink_decoding, set_sink_decoding))
}

/// Returns a formation's collection policies.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/policies",
    tag = "documents",
    responses((status = 200, body = PoliciesView))
)]
async fn get_policies(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<PoliciesView> {
    Ok(tagged(api.service.documents.policies(&request.call, &org, &app).await?))
}

/// Replaces a formation's collection policies. They apply to the stored documents too. Policies that may delete any of
/// those also require `organization:change-retention`, and fall under the two-person rule.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/formations/{app_id}/policies",
    tag = "documents",
    params(DryRunQuery),
    request_body = PoliciesBody,
    responses((status = 200, body = PoliciesView))
)]
async fn set_policies(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<Body<PoliciesBody>, DryRunQuery>,
) -> HandlerResult<PoliciesView> {
    let call = &request.call;
    let revision = request.expected_revision;
    let Body(body) = &request.body;
    let documents = &api.service.documents;
    if query.dry_run == Some(true) {
        let reply = documents.preview_policies(call, &org, &app, revision, body).await?;
        return Ok(ApiResponse::of(reply, |view| view));
    }
    Ok(tagged(documents.set_policies(call, &org, &app, revision, body).await?))
}

fn tagged(reply: Reply<PoliciesView>) -> ApiResponse<PoliciesView> {
    let revision = reply.value.revision;
    ApiResponse::of(reply, |view| view).tagged(revision)
}

/// Lists each formation's numbers of live, deleted and diverged documents, with its quota.
#[utoipa::path(
    get,
    path = "/document-totals",
    tag = "overview",
    params(ScopeQuery, PageQuery),
    responses((status = 200, body = [DocumentTotalsView]))
)]
async fn list_document_totals(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(ScopeQuery, PageQuery)>,
) -> HandlerResult<Vec<DocumentTotalsView>> {
    let (scope, page) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let reply =
        api.service.documents.totals(&request.call, parse_scope(scope), cursor, limit).await?;
    Ok(paged(&uri, reply, |one| format!("{} {}", one.org_id, one.app_id), |one| one))
}

/// Returns why a document is deleted, and whether an erasure or a resolution is still in progress.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/status",
    tag = "documents",
    params(DocumentKeyQuery),
    responses((status = 200, body = DocumentStatus))
)]
async fn get_document_status(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: ReadRequest<DocumentKeyQuery>,
) -> HandlerResult<DocumentStatus> {
    let key = document_key(key, request.parameters)?;
    let reply = api.service.documents.status(&request.call, (&org, &app), &key).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Deletes a document, and removes its content from the state, the history, the journal and the dead letters. Sinks
/// receive a deletion. No read returns the content from then on, and it is gone when the document's status no longer has
/// `erasing`. The formation may have been deleted. Devices and earlier backups keep their copies, which the gateway withholds.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/erase",
    tag = "documents",
    params(DocumentKeyQuery, ErasureQuery),
    responses((status = 202, body = DocumentStatus))
)]
async fn erase_document(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    WriteRequestWithQuery(request, (query, key_query)): WriteRequestWithQuery<
        Empty,
        (ErasureQuery, DocumentKeyQuery),
    >,
) -> HandlerResult<DocumentStatus> {
    let key = document_key(key, key_query)?;
    let allows_unknown = query.unknown == Some(true);
    Ok(accepted(
        api.service.documents.erase(&request.call, &org, &app, &key, allows_unknown).await?,
    ))
}

/// Ends a document's divergence in favor of one version. Devices that keep another then count as lagging. Choosing a
/// version that is withheld after an erasure also requires `organization:change-retention`.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/resolve",
    tag = "documents",
    params(DocumentKeyQuery),
    request_body = Option<Resolution>,
    responses((status = 202, body = DocumentStatus))
)]
async fn resolve_document(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    WriteRequestWithQuery(request, key_query): WriteRequestWithQuery<
        OptionalBody<Resolution>,
        DocumentKeyQuery,
    >,
) -> HandlerResult<DocumentStatus> {
    let key = document_key(key, key_query)?;
    let heads = request.body.0.heads.as_deref();
    Ok(accepted(api.service.documents.resolve(&request.call, (&org, &app), &key, heads).await?))
}

fn accepted(reply: Reply<DocumentStatus>) -> ApiResponse<DocumentStatus> {
    ApiResponse::of(reply, |status| status).with_status(StatusCode::ACCEPTED)
}

/// Returns whether a formation has an application key, and whether it decrypts the recent documents.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/application-key",
    tag = "documents",
    responses((status = 200, body = ApplicationKeyView))
)]
async fn get_application_key(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<ApplicationKeyView> {
    let reply = api.service.documents.application_key(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Stores the key with which the formation's devices encrypt their documents. Nothing is decrypted until a sink or a
/// read opts in.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/formations/{app_id}/application-key",
    tag = "documents",
    request_body = ApplicationKeyBody,
    responses((status = 200, body = ApplicationKeyView))
)]
async fn set_application_key(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<ApplicationKeyBody>>,
) -> HandlerResult<ApplicationKeyView> {
    let key = Some(request.body.0.key.expose());
    let reply = api.service.documents.set_application_key(&request.call, (&org, &app), key).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Removes a formation's application key.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/formations/{app_id}/application-key",
    tag = "documents",
    responses((status = 204))
)]
async fn delete_application_key(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let reply =
        api.service.documents.set_application_key(&request.call, (&org, &app), None).await?;
    Ok(ApiResponse::no_content(reply.map(drop)))
}

/// Returns which encoded content a sink receives as JSON.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/decoding",
    tag = "sinks",
    responses((status = 200, body = SinkDecoding))
)]
async fn get_sink_decoding(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<SinkDecoding> {
    let reply = api.service.sinks.decoding(&request.call, (&org, &sink)).await?;
    Ok(ApiResponse::of(reply, Into::into))
}

/// Sets which encoded content a sink receives as JSON. `decrypt` also requires `formation:export-credentials`, and falls
/// under the two-person rule.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/sinks/{sink_id}/decoding",
    tag = "sinks",
    request_body = SinkDecoding,
    responses((status = 200, body = SinkDecoding))
)]
async fn set_sink_decoding(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    request: WriteRequest<Body<SinkDecoding>>,
) -> HandlerResult<SinkDecoding> {
    let reply =
        api.service.sinks.set_decoding(&request.call, (&org, &sink), request.body.0.into()).await?;
    Ok(ApiResponse::of(reply, Into::into))
}

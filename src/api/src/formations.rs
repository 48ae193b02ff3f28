//! Routes for formations. Each formation is one mesh.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{DryRunQuery, ListQuery, PageQuery};
use peat_gateway_api_types::schemas::{FormationBody, FormationPatch};
use peat_gateway_api_types::{
    CredentialsView, DeletionPreview, FormationSpec, FormationView, GatewayIdentity,
};
use peat_gateway_control::Reply;
use peat_gateway_control::organizations::removal::Part;
use peat_gateway_state::record::{Formation, FormationStatus};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::deletion::delete;
use super::paging::{Paging, cursor_after};
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest, WriteRequestWithQuery};
use super::response::{ApiResponse, HandlerResult};
use super::selection::{ROWS_MAX, Selection};
use crate::convert::formations::{credentials_view, formation_view};
use peat_gateway_api_types::query::FormationDeletionQuery;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_formations, create_formation))
        .routes(routes!(get_formation, update_formation, delete_formation))
        .routes(routes!(send_deletions))
        .routes(routes!(suspend_formation))
        .routes(routes!(resume_formation))
        .routes(routes!(get_mesh_credentials))
        .routes(routes!(get_gateway_identity))
}

fn respond(api: &Api, reply: Reply<Formation>) -> ApiResponse<FormationView> {
    let revision = reply.value.revision;
    ApiResponse::of(reply, |formation| formation_view(formation, &api.service)).tagged(revision)
}

/// Lists an organization's formations by ID.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations",
    tag = "formations",
    params(PageQuery, ListQuery),
    responses((status = 200, body = [FormationView]))
)]
async fn list_formations(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    uri: Uri,
    request: ReadRequest<(PageQuery, ListQuery)>,
) -> HandlerResult<Vec<FormationView>> {
    let (page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let service = api.service.clone();
        let to_view = move |formation| formation_view(formation, &service);
        let all = api.service.formations.list(&request.call, &org, None, ROWS_MAX).await?;
        return selection.respond(&uri, all, to_view).await;
    }
    let reply = api.service.formations.list(&request.call, &org, cursor.as_deref(), limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(last.app_id.as_str());
        format!("/orgs/{org}/formations?limit={limit}&cursor={cursor}")
    });
    let to_view = |formation| formation_view(formation, &api.service);
    Ok(ApiResponse::of(reply, |page| page.items.into_iter().map(to_view).collect())
        .with_next_page(next))
}

/// Creates a formation with its root of trust.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations",
    tag = "formations",
    request_body = FormationBody,
    responses((status = 201, body = FormationView))
)]
async fn create_formation(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<FormationSpec>>,
) -> HandlerResult<FormationView> {
    let Body(spec) = request.body;
    let created = api.service.formations.create(&request.call, &org, spec).await?;
    let location = format!("/orgs/{org}/formations/{}", created.value.app_id);
    Ok(respond(&api, created).created(&location))
}

/// Returns a formation.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn get_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<FormationView> {
    Ok(respond(&api, api.service.formations.get(&request.call, &org, &app).await?))
}

/// Updates a formation.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    request_body = FormationPatch,
    responses((status = 200, body = FormationView))
)]
async fn update_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<FormationSpec>>,
) -> HandlerResult<FormationView> {
    let WriteRequest { call, body: Body(spec), expected_revision } = request;
    let formations = &api.service.formations;
    Ok(respond(&api, formations.update(&call, (&org, &app), expected_revision, spec).await?))
}

/// Deletes a formation with its root of trust, peers and documents. Its events can no longer be read, and reach only
/// the sinks that are still owed them.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    params(FormationDeletionQuery),
    responses((status = 204), (status = 200, body = DeletionPreview, description = "With dry_run: what would be removed"))
)]
async fn delete_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    deletion: WriteRequestWithQuery<Empty, FormationDeletionQuery>,
) -> HandlerResult<DeletionPreview> {
    let WriteRequestWithQuery(request, FormationDeletionQuery { dry_run, send_deletions }) =
        deletion;
    if send_deletions == Some(true) && dry_run != Some(true) {
        let deleting = api.service.formations.delete_everywhere(
            &request.call,
            &org,
            &app,
            request.expected_revision,
        );
        return Ok(ApiResponse::no_content(deleting.await?));
    }
    let deletion = WriteRequestWithQuery(request, DryRunQuery { dry_run });
    delete(&api, &org, Part::Formation(app), deletion).await
}

/// Sends the sinks a deletion for each document that a deleted formation had. Has no effect on a formation that exists,
/// or the second time. Creating a formation with the same ID also sends them.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/deletions",
    tag = "formations",
    responses((status = 204))
)]
async fn send_deletions(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(
        api.service.formations.send_deletions(&request.call, &org, &app).await?,
    ))
}

/// Stops observing a formation's mesh. Events already in the journal are still delivered.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/suspend",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn suspend_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<FormationView> {
    set_status(&api, &org, &app, request, FormationStatus::Suspended).await
}

/// Resumes observing a formation's mesh.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/resume",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn resume_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<FormationView> {
    set_status(&api, &org, &app, request, FormationStatus::Active).await
}

async fn set_status(
    api: &Api,
    org: &str,
    app: &str,
    request: WriteRequest<Empty>,
    status: FormationStatus,
) -> HandlerResult<FormationView> {
    let WriteRequest { call, expected_revision, .. } = request;
    let formations = &api.service.formations;
    Ok(respond(api, formations.set_status(&call, (org, app), expected_revision, status).await?))
}

/// Returns the secret credentials that a device uses to join the formation's mesh.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/credentials",
    tag = "formations",
    responses((status = 200, body = CredentialsView))
)]
async fn get_mesh_credentials(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<CredentialsView> {
    let reply = api.service.formations.export_credentials(&request.call, &org, &app).await?;
    Ok(ApiResponse::of(reply, credentials_view).secret())
}

/// Returns the gateway's public identity in the formation's mesh.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/gateway",
    tag = "formations",
    responses((status = 200, body = GatewayIdentity))
)]
async fn get_gateway_identity(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<GatewayIdentity> {
    let reply = api.service.formations.gateway_id(&request.call, &org, &app).await?;
    Ok(ApiResponse::of(reply, |id| GatewayIdentity { gateway_id: id.to_string() }))
}

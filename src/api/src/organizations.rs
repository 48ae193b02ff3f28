//! Routes for creating, reading, updating and deleting organizations.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{DryRunQuery, ListQuery, PageQuery};
use peat_gateway_api_types::{
    DeletionPreview, NewOrganization, OrganizationPatch, OrganizationView,
};
use peat_gateway_control::organizations::removal::Part;
use peat_gateway_state::record::Organization;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::deletion::{Deletion, delete};
use super::paging::{Paging, cursor_after};
use super::request::{Body, Ids, ReadRequest, WriteRequest, WriteRequestWithQuery};
use super::response::{ApiResponse, HandlerResult};
use super::selection::{ROWS_MAX, Selection};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_organizations, create_organization)).routes(routes!(
        get_organization,
        update_organization,
        delete_organization
    ))
}

fn respond(reply: peat_gateway_control::Reply<Organization>) -> ApiResponse<OrganizationView> {
    let revision = reply.value.revision;
    ApiResponse::of(reply, OrganizationView::from).tagged(revision)
}

/// Lists organizations by ID.
#[utoipa::path(
    get,
    path = "/orgs",
    tag = "organizations",
    params(PageQuery, ListQuery),
    responses((status = 200, body = [OrganizationView]))
)]
async fn list_organizations(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(PageQuery, ListQuery)>,
) -> HandlerResult<Vec<OrganizationView>> {
    let (page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let all = api.service.organizations.list(&request.call, None, ROWS_MAX).await?;
        return selection.respond(&uri, all, OrganizationView::from).await;
    }
    let reply = api.service.organizations.list(&request.call, cursor.as_deref(), limit).await?;
    let page = &reply.value;
    let next =
        page.items.last().filter(|_| page.more).map(|last| {
            format!("/orgs?limit={limit}&cursor={}", cursor_after(last.org_id.as_str()))
        });
    Ok(ApiResponse::of(reply, |page| page.items.into_iter().map(OrganizationView::from).collect())
        .with_next_page(next))
}

/// Creates an organization.
#[utoipa::path(
    post,
    path = "/orgs",
    tag = "organizations",
    request_body = NewOrganization,
    responses((status = 201, body = OrganizationView))
)]
async fn create_organization(
    State(api): State<Api>,
    request: WriteRequest<Body<NewOrganization>>,
) -> HandlerResult<OrganizationView> {
    let Body(NewOrganization { org_id, display_name, quotas }) = request.body;
    let quotas = quotas.unwrap_or_default().into();
    let reply =
        api.service.organizations.create(&request.call, &org_id, display_name, quotas).await?;
    Ok(respond(reply).created(&format!("/orgs/{org_id}")))
}

/// Returns an organization.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}",
    tag = "organizations",
    responses((status = 200, body = OrganizationView))
)]
async fn get_organization(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<OrganizationView> {
    Ok(respond(api.service.organizations.get(&request.call, &org).await?))
}

/// Updates an organization.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}",
    tag = "organizations",
    params(DryRunQuery),
    request_body = OrganizationPatch,
    responses((status = 200, body = OrganizationView))
)]
async fn update_organization(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<
        Body<OrganizationPatch>,
        DryRunQuery,
    >,
) -> HandlerResult<OrganizationView> {
    let Body(OrganizationPatch { display_name, quotas }) = request.body;
    let quotas = quotas.unwrap_or_default().into();
    let organizations = &api.service.organizations;
    let call = &request.call;
    let revision = request.expected_revision;
    if query.dry_run == Some(true) {
        let reply =
            organizations.preview_update(call, &org, revision, display_name, quotas).await?;
        return Ok(ApiResponse::of(reply, |view| view));
    }
    Ok(respond(organizations.update(call, &org, revision, display_name, quotas).await?))
}

/// Deletes an organization with its formations, sinks, documents and journal. Its audit chain is retained.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}",
    tag = "organizations",
    params(DryRunQuery),
    responses((status = 204), (status = 200, body = DeletionPreview, description = "With dry_run: what would be removed"))
)]
async fn delete_organization(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    deletion: Deletion,
) -> HandlerResult<DeletionPreview> {
    delete(&api, &org, Part::Whole, deletion).await
}

//! Routes for roles, role bindings for users and groups, and access checks.

use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{ListQuery, OwnerQuery, PageQuery};
use peat_gateway_api_types::{
    AccessQuestion, AccessRoleView, AccessVerdict, BindingBody, BindingView, SubjectKind,
};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Grantee, Role, RoleBinding};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::listing;
use crate::Api;
use crate::convert::grants::{grant, invalid_id};
use crate::convert::roles::{access_check, access_verdict, binding_view, role_view};
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};
use crate::selection::Selection;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_roles))
        .routes(routes!(list_bindings, create_binding))
        .routes(routes!(delete_binding))
        .routes(routes!(check_access))
}

/// Lists the roles with their permissions. Available to any authenticated caller.
#[utoipa::path(
    get,
    path = "/access/roles",
    tag = "access",
    responses((status = 200, body = [AccessRoleView]))
)]
async fn list_roles(_: ReadRequest<()>) -> Json<Vec<AccessRoleView>> {
    Json(Role::ALL.iter().copied().map(role_view).collect())
}

/// Lists the role bindings of users and groups.
#[utoipa::path(
    get,
    path = "/access/bindings",
    tag = "access",
    params(OwnerQuery, PageQuery, ListQuery),
    responses((status = 200, body = [BindingView]))
)]
async fn list_bindings(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(OwnerQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<BindingView>> {
    let (owner, page, list) = request.parameters;
    let listing = listing::parse(owner, page)?;
    if let Some(selection) = Selection::parse(list, listing.after.as_deref(), listing.limit)? {
        let all = api.service.roles.list(&request.call, &listing::all(listing)).await?;
        return selection.respond(&uri, all, binding_view).await;
    }
    let reply = api.service.roles.list(&request.call, &listing).await?;
    Ok(listing::page("/access/bindings", &listing, reply, RoleBinding::id, binding_view))
}

/// Grants a role to a user or a group. The caller must have all of the role's permissions.
#[utoipa::path(
    post,
    path = "/access/bindings",
    tag = "access",
    request_body = BindingBody,
    responses((status = 201, body = BindingView), (status = 200, body = BindingView))
)]
async fn create_binding(
    State(api): State<Api>,
    request: WriteRequest<Body<BindingBody>>,
) -> HandlerResult<BindingView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let grant = grant(&body.role, body.org_id.as_deref(), body.app_id.as_deref())?;
    let provider = ScopedId::parse(body.subject.provider.trim())
        .map_err(invalid_id("invalid_provider", "/subject/provider"))?;
    let grantee = match body.subject.kind {
        SubjectKind::Person => Grantee::person(provider, body.subject.name.trim()),
        SubjectKind::Group => Grantee::group(provider, body.subject.name.trim()),
    };
    if body.dry_run == Some(true) {
        return Ok(ApiResponse::of(
            api.service.roles.preview_grant(&call, grantee, grant).await?,
            binding_view,
        ));
    }
    let reply = api.service.roles.grant(&call, grantee, grant).await?;
    let location = format!("/access/bindings/{}", reply.value.id());
    Ok(ApiResponse::of(reply, binding_view).created(&location))
}

/// Revokes a role. Takes effect immediately on every node.
#[utoipa::path(
    delete,
    path = "/access/bindings/{binding_id}",
    tag = "access",
    responses((status = 204))
)]
async fn delete_binding(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(api.service.roles.revoke(&request.call, &id).await?))
}

/// Checks whether a user has a permission, and explains why. Makes no changes.
#[utoipa::path(
    post,
    path = "/access/check",
    tag = "access",
    request_body = AccessQuestion,
    responses((status = 200, body = AccessVerdict))
)]
async fn check_access(
    State(api): State<Api>,
    request: WriteRequest<Body<AccessQuestion>>,
) -> HandlerResult<AccessVerdict> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let check = access_check(body)?;
    let operation = check.operation;
    Ok(ApiResponse::of(api.service.roles.check_access(&call, check).await?, |verdict| {
        access_verdict(operation, verdict)
    }))
}

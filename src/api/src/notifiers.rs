//! Routes for open problems, and for the webhooks that are told about them.

use axum::extract::State;
use peat_gateway_api_types::query::ScopeQuery;
use peat_gateway_api_types::{
    CredentialNames, NotifierBody, NotifierTest, NotifierView, OpenProblem,
};
use serde::Deserialize;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::scope::{also_for_cluster, parse_scope};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_problems))
        .merge(also_for_cluster("notifier", routes!(list_notifiers)))
        .merge(also_for_cluster("notifier", routes!(set_notifier, delete_notifier)))
        .merge(also_for_cluster("notifier", routes!(test_notifier)))
        .merge(also_for_cluster("notifier", routes!(get_notifier_credential_names)))
}

/// Without an organization, the notifiers are the platform's.
#[derive(Deserialize)]
struct OwnerPath {
    org_id: Option<String>,
}

#[derive(Deserialize)]
struct NotifierPath {
    org_id: Option<String>,
    notifier: String,
}

/// Lists the current problems that the caller can read: those of organizations and, unless one is selected, those of the
/// cluster and its nodes.
#[utoipa::path(get, path = "/problems", tag = "notifiers", params(ScopeQuery), responses((status = 200, body = [OpenProblem])))]
async fn list_problems(
    State(api): State<Api>,
    request: ReadRequest<ScopeQuery>,
) -> HandlerResult<Vec<OpenProblem>> {
    let scope = parse_scope(request.parameters);
    let reply = api.service.notifiers.problems(&request.call, scope, &api.problems).await?;
    Ok(ApiResponse::of(reply, |problems| problems))
}

/// Lists the webhooks that are told about problems.
#[utoipa::path(get, path = "/orgs/{org_id}/notifiers", tag = "notifiers", responses((status = 200, body = [NotifierView])))]
async fn list_notifiers(
    State(api): State<Api>,
    Ids(path): Ids<OwnerPath>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<NotifierView>> {
    let reply = api.service.notifiers.list(&request.call, path.org_id.as_deref()).await?;
    Ok(ApiResponse::of(reply, |notifiers| notifiers))
}

/// Creates a notifier, or replaces its settings. A new URL is told about all current problems.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/notifiers/{notifier}",
    tag = "notifiers",
    request_body = NotifierBody,
    responses((status = 200, body = NotifierView))
)]
async fn set_notifier(
    State(api): State<Api>,
    Ids(path): Ids<NotifierPath>,
    request: WriteRequest<Body<NotifierBody>>,
) -> HandlerResult<NotifierView> {
    let notifiers = &api.service.notifiers;
    let id = (path.org_id.as_deref(), &*path.notifier);
    let reply = notifiers.set(&request.call, id, request.body.0, request.expected_revision).await?;
    Ok(ApiResponse::of(reply, |notifier| notifier).secret())
}

/// Returns the names of a notifier's credentials.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/notifiers/{notifier}/credentials",
    tag = "notifiers",
    responses((status = 200, body = CredentialNames))
)]
async fn get_notifier_credential_names(
    State(api): State<Api>,
    Ids(path): Ids<NotifierPath>,
    request: ReadRequest<()>,
) -> HandlerResult<CredentialNames> {
    let notifiers = &api.service.notifiers;
    let org = path.org_id.as_deref();
    let reply = notifiers.credential_names(&request.call, org, &path.notifier).await?;
    Ok(ApiResponse::of(reply, |names| CredentialNames {
        fields: names.into_iter().map(str::to_owned).collect(),
        set_at: None,
    }))
}

/// Deletes a notifier.
#[utoipa::path(delete, path = "/orgs/{org_id}/notifiers/{notifier}", tag = "notifiers", responses((status = 204)))]
async fn delete_notifier(
    State(api): State<Api>,
    Ids(path): Ids<NotifierPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let id = (path.org_id.as_deref(), &*path.notifier);
    Ok(ApiResponse::no_content(
        api.service.notifiers.delete(&request.call, id, request.expected_revision).await?,
    ))
}

/// Sends a test message from the node that receives the request.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/notifiers/{notifier}/test",
    tag = "notifiers",
    responses((status = 200, body = NotifierTest))
)]
async fn test_notifier(
    State(api): State<Api>,
    Ids(path): Ids<NotifierPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<NotifierTest> {
    let reply =
        api.service.notifiers.test(&request.call, (path.org_id.as_deref(), &path.notifier)).await?;
    Ok(ApiResponse::of(reply, |result| result))
}

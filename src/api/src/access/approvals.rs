//! Routes for an organization's two-person rule and approval requests.

use axum::extract::State;
use peat_gateway_api_types::{ActApprovalBody, ApprovalView, TwoPersonRule};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::convert::approvals::guarded_action;
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_two_person_rule, set_two_person_rule))
        .routes(routes!(list_approvals, request_approval))
        .routes(routes!(list_own_approvals))
        .routes(routes!(approve_act))
        .routes(routes!(delete_approval))
}

/// Returns whether dangerous actions require a second person's approval.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/two-person-rule",
    tag = "access",
    responses((status = 200, body = TwoPersonRule))
)]
async fn get_two_person_rule(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<TwoPersonRule> {
    Ok(ApiResponse::of(
        api.service.approvals.two_person_rule(&request.call, &org).await?,
        |enabled| TwoPersonRule { enabled },
    ))
}

/// Enables or disables the two-person rule. Disabling it requires a second person's approval.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/two-person-rule",
    tag = "access",
    request_body = TwoPersonRule,
    responses((status = 200, body = TwoPersonRule))
)]
async fn set_two_person_rule(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<TwoPersonRule>>,
) -> HandlerResult<TwoPersonRule> {
    let reply = api
        .service
        .approvals
        .set_two_person_rule(&request.call, &org, request.body.0.enabled)
        .await?;
    Ok(ApiResponse::of(reply, |enabled| TwoPersonRule { enabled }))
}

/// Lists the open requests of all organizations for actions that the caller's roles allow, oldest first. The caller's own
/// denied requests are included until they expire, or the caller makes another one.
#[utoipa::path(get, path = "/approvals", tag = "access", responses((status = 200, body = [ApprovalView])))]
async fn list_own_approvals(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<ApprovalView>> {
    let reply = api.service.approvals.list_for_caller(&request.call).await?;
    Ok(ApiResponse::of(reply, |all| all.into_iter().map(Into::into).collect()))
}

/// Lists the open approval requests, oldest first. There are at most 100.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/approvals",
    tag = "access",
    responses((status = 200, body = [ApprovalView]))
)]
async fn list_approvals(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<ApprovalView>> {
    Ok(ApiResponse::of(api.service.approvals.list(&request.call, &org).await?, |open| {
        open.into_iter().map(Into::into).collect()
    }))
}

/// Requests a second person's approval.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/approvals",
    tag = "access",
    request_body = ActApprovalBody,
    responses((status = 201, body = ApprovalView))
)]
async fn request_approval(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<ActApprovalBody>>,
) -> HandlerResult<ApprovalView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let reply =
        api.service.approvals.request(&call, &org, guarded_action(&body.act)?, body.reason).await?;
    let location = format!("/orgs/{org}/approvals/{}", reply.value.id.id);
    Ok(ApiResponse::of(reply, Into::into).created(&location))
}

/// Approves another person's request.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/approvals/{approval_id}/approve",
    tag = "access",
    responses((status = 200, body = ApprovalView))
)]
async fn approve_act(
    State(api): State<Api>,
    Ids((org, id)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<ApprovalView> {
    Ok(ApiResponse::of(api.service.approvals.approve(&request.call, &org, &id).await?, Into::into))
}

/// Withdraws or denies an approval request.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/approvals/{approval_id}",
    tag = "access",
    responses((status = 204))
)]
async fn delete_approval(
    State(api): State<Api>,
    Ids((org, id)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(api.service.approvals.delete(&request.call, &org, &id).await?))
}

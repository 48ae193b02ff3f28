//! Routes for offboarding a person, and for managing a provider's SCIM endpoint.

use axum::extract::State;
use peat_gateway_api_types::query::PersonQuery;
use peat_gateway_api_types::{
    OffboardingBody, OffboardingView, ScimTokenBody, ScimTrust, ScimTrustPatch, ScimView, TokenView,
};
use peat_gateway_control::access::scim::ScimEndpoint;
use peat_gateway_state::record::Offboarded;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::request::{Body, Empty, Ids, OptionalBody, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(offboard_person))
        .routes(routes!(list_created_tokens))
        .routes(routes!(get_scim_trust, update_scim_trust))
        .routes(routes!(get_scim, issue_scim_token, disable_scim))
}

/// Revokes a person's sessions, API tokens and unused approvals, and rejects their current access tokens.
#[utoipa::path(
    post,
    path = "/access/offboardings",
    tag = "access",
    request_body = OffboardingBody,
    responses((status = 200, body = OffboardingView))
)]
async fn offboard_person(
    State(api): State<Api>,
    request: WriteRequest<Body<OffboardingBody>>,
) -> HandlerResult<OffboardingView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let reply = api.service.sessions.offboard(&call, &body.provider, &body.name).await?;
    Ok(ApiResponse::of(reply, |revoked: Offboarded| OffboardingView {
        sessions: revoked.sessions,
        api_tokens: revoked.api_tokens,
        approvals: revoked.approvals,
        revoked_enrollment_tokens: revoked.enrollment_tokens,
        role_bindings: revoked.role_bindings,
    }))
}

/// Lists the usable enrollment tokens that a person has created, which offboarding doesn't revoke.
#[utoipa::path(
    get,
    path = "/access/enrollment-tokens",
    tag = "access",
    params(PersonQuery),
    responses((status = 200, body = [TokenView]))
)]
async fn list_created_tokens(
    State(api): State<Api>,
    request: ReadRequest<PersonQuery>,
) -> HandlerResult<Vec<TokenView>> {
    let PersonQuery { provider, name, .. } = &request.parameters;
    let reply = api.service.sessions.enrollment_tokens(&request.call, provider, name).await?;
    Ok(ApiResponse::of(reply, |tokens| tokens.into_iter().map(TokenView::from).collect()))
}

/// Returns how far a provider's SCIM directory is trusted, and lists the people whom it doesn't match.
#[utoipa::path(
    get,
    path = "/access/scim/{provider}/trust",
    tag = "providers",
    responses((status = 200, body = ScimTrust))
)]
async fn get_scim_trust(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<ScimTrust> {
    Ok(ApiResponse::of(api.service.scim.trust(&request.call, &provider).await?, |trust| trust))
}

/// Changes how long a SCIM directory is trusted without a request, or who may sign in without a matching user.
#[utoipa::path(
    patch,
    path = "/access/scim/{provider}/trust",
    tag = "providers",
    request_body = ScimTrustPatch,
    responses((status = 200, body = ScimTrust))
)]
async fn update_scim_trust(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: WriteRequest<Body<ScimTrustPatch>>,
) -> HandlerResult<ScimTrust> {
    let reply = api.service.scim.change_trust(&request.call, &provider, request.body.0).await?;
    Ok(ApiResponse::of(reply, |trust| trust))
}

/// Returns the URL and state of a provider's SCIM endpoint.
#[utoipa::path(
    get,
    path = "/access/scim/{provider}",
    tag = "providers",
    responses((status = 200, body = ScimView))
)]
async fn get_scim(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<ScimView> {
    Ok(ApiResponse::of(api.service.scim.get(&request.call, &provider).await?, scim_view))
}

/// Enables SCIM for a provider, or replaces its SCIM token. The old token stops working immediately.
#[utoipa::path(
    post,
    path = "/access/scim/{provider}",
    tag = "providers",
    request_body = Option<ScimTokenBody>,
    responses((status = 200, body = ScimView))
)]
async fn issue_scim_token(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: WriteRequest<OptionalBody<ScimTokenBody>>,
) -> HandlerResult<ScimView> {
    let WriteRequest { call, body: OptionalBody(body), .. } = request;
    let reply = api.service.scim.issue_token(&call, &provider, body.valid_for_ms).await?;
    Ok(ApiResponse::of(reply, scim_view).secret())
}

/// Deletes a provider's SCIM token, users and groups. Its users must sign in again, and their claims then decide alone.
#[utoipa::path(
    delete,
    path = "/access/scim/{provider}",
    tag = "providers",
    responses((status = 204))
)]
async fn disable_scim(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(api.service.scim.disable(&request.call, &provider).await?))
}

fn scim_view(ScimEndpoint { url, directory, secret }: ScimEndpoint) -> ScimView {
    let directory = directory.as_ref();
    ScimView {
        enabled: directory.is_some(),
        url,
        expires_at: directory.map(|directory| directory.secret.until),
        users: directory.map_or(0, |directory| directory.users),
        groups: directory.map_or(0, |directory| directory.groups),
        secret: secret.map(|secret| secret.text().to_string()),
    }
}

//! Routes for rotating a formation's credentials, and for its renewal grace.

use axum::extract::State;
use peat_gateway_api_types::{ConfirmationBody, RenewalGrace, RotationBody, RotationView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, OptionalBody, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_rotation, start_rotation))
        .routes(routes!(finish_rotation))
        .routes(routes!(confirm_devices))
        .routes(routes!(get_renewal_grace, set_renewal_grace))
}

/// Returns a formation's latest rotation, and which devices have moved to its credentials.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/rotation",
    tag = "formations",
    responses((status = 200, body = RotationView))
)]
async fn get_rotation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<RotationView> {
    let reply = api.service.formations.rotation(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Replaces a formation's secret, its authority or both. The old credentials work until the rotation is finished,
/// unless it is an emergency. A new secret also revokes the formation's enrollment tokens.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/rotation",
    tag = "formations",
    request_body = Option<RotationBody>,
    responses((status = 200, body = RotationView))
)]
async fn start_rotation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<OptionalBody<RotationBody>>,
) -> HandlerResult<RotationView> {
    let reply = api.service.formations.rotate(&request.call, (&org, &app), request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Ends the old credentials. Devices that haven't moved are disconnected until they do.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/rotation/finish",
    tag = "formations",
    responses((status = 200, body = RotationView))
)]
async fn finish_rotation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<RotationView> {
    let reply = api.service.formations.finish_rotation(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Confirms that devices weren't lost. A restored cluster withholds a rotated secret from every key that it knows only from
/// before the restore, because its revocation may be missing. The request is idempotent.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/rotation/confirm",
    tag = "formations",
    request_body = ConfirmationBody,
    responses((status = 200, body = RotationView))
)]
async fn confirm_devices(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<ConfirmationBody>>,
) -> HandlerResult<RotationView> {
    let reply =
        api.service.formations.confirm_devices(&request.call, &org, &app, request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Returns how long after its expiration a certificate can be renewed.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/renewal-grace",
    tag = "formations",
    responses((status = 200, body = RenewalGrace))
)]
async fn get_renewal_grace(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<RenewalGrace> {
    let reply = api.service.formations.renewal_grace(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Sets how long after its expiration a certificate can be renewed.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/formations/{app_id}/renewal-grace",
    tag = "formations",
    request_body = RenewalGrace,
    responses((status = 200, body = RenewalGrace))
)]
async fn set_renewal_grace(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<RenewalGrace>>,
) -> HandlerResult<RenewalGrace> {
    let reply = api
        .service
        .formations
        .set_renewal_grace(&request.call, (&org, &app), request.body.0)
        .await?;
    Ok(ApiResponse::of(reply, |view| view))
}

//! Routes for a formation's further settings.

use axum::extract::State;
use peat_gateway_api_types::FormationSettings;
use serde_json::{Map, Value};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(get_formation_settings, update_formation_settings))
}

/// Returns a formation's further settings.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/settings",
    tag = "formations",
    responses((status = 200, body = FormationSettings))
)]
async fn get_formation_settings(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<FormationSettings> {
    let reply = api.service.formations.settings(&request.call, &org, &app).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Changes a formation's further settings. An omitted one keeps its value, and null resets it.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}/settings",
    tag = "formations",
    request_body = FormationSettings,
    responses((status = 200, body = FormationSettings))
)]
async fn update_formation_settings(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<Map<String, Value>>>,
) -> HandlerResult<FormationSettings> {
    let reply =
        api.service.formations.update_settings(&request.call, &org, &app, request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

//! The devices that an action would disconnect.

use axum::extract::State;
use peat_gateway_api_types::AffectedDevice;
use peat_gateway_api_types::query::AffectedDevicesQuery;
use peat_gateway_control::Error;
use peat_gateway_control::devices::disconnections::Action;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::query::invalid_parameter;
use super::request::{Ids, ReadRequest};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::certificates::public_key;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_affected_devices))
}

/// Returns the action that the parameters describe, or an error if they conflict.
fn action(query: AffectedDevicesQuery) -> Result<Action, Error> {
    let eject = query.eject == Some(true);
    let key = query.public_key.as_deref().map(public_key).transpose()?;
    match (query.mesh_access, query.revoke) {
        (Some(_), Some(_)) => {
            Err(invalid_parameter("revoke", "can't be combined with 'mesh_access'"))
        }
        (None, Some(node_id)) => Ok(Action::Revoke { node_id, key, eject }),
        _ if eject || key.is_some() => {
            Err(invalid_parameter("revoke", "is required with 'eject' and 'public_key'"))
        }
        (Some(access), None) => Ok(Action::SetAccess(access.into())),
        (None, None) => Ok(Action::Stop),
    }
}

/// Lists the devices that an action would disconnect. Without parameters, the action is suspending the formation.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/affected-devices",
    tag = "formations",
    params(AffectedDevicesQuery),
    responses((status = 200, body = [AffectedDevice]))
)]
async fn list_affected_devices(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<AffectedDevicesQuery>,
) -> HandlerResult<Vec<AffectedDevice>> {
    let action = action(request.parameters)?;
    let reply = api.service.disconnections.preview(&request.call, (&org, &app), action).await?;
    Ok(ApiResponse::of(reply, |devices| devices))
}

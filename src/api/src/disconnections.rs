//! The devices that an action would disconnect.

use axum::extract::State;
use axum::http::HeaderMap;
use peat_gateway_control::Error;
use peat_gateway_control::disconnections::{Action, AffectedDevice};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Ids, Parameters, QueryPairs, ReadRequest, invalid_parameter};
use super::response::{ApiResponse, HandlerResult};
use crate::shapes::certificates::public_key;
use crate::shapes::formations::Access;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_affected_devices))
}

/// The action to preview.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct ActionQuery {
    /// Previews changing `mesh_access` to this value.
    mesh_access: Option<Access>,
    /// Previews the revocation of this node ID.
    revoke: Option<String>,
    /// With `revoke`: a previous key of the node ID.
    public_key: Option<String>,
    /// With `revoke`: also revokes the certificates that the device signed.
    #[param(default = false)]
    eject: bool,
}

impl Parameters for ActionQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let access = pairs.take("mesh_access").map(|text| serde_json::from_value(text.into()));
        let eject = pairs.take("eject").map_or(Ok(false), |text| text.parse());
        Ok(Self {
            mesh_access: access.transpose().map_err(|_| {
                invalid_parameter("mesh_access", "must be 'automatic', 'certified' or 'secret'")
            })?,
            revoke: pairs.take("revoke"),
            public_key: pairs.take("public_key"),
            eject: eject.map_err(|_| invalid_parameter("eject", "must be 'true' or 'false'"))?,
        })
    }
}

impl ActionQuery {
    fn action(self) -> Result<Action, Error> {
        let key = self.public_key.as_deref().map(public_key).transpose()?;
        match (self.mesh_access, self.revoke) {
            (Some(_), Some(_)) => {
                Err(invalid_parameter("revoke", "can't be combined with 'mesh_access'"))
            }
            (None, Some(node_id)) => Ok(Action::Revoke { node_id, key, eject: self.eject }),
            _ if self.eject || key.is_some() => {
                Err(invalid_parameter("revoke", "is required with 'eject' and 'public_key'"))
            }
            (Some(access), None) => Ok(Action::SetAccess(access.into())),
            (None, None) => Ok(Action::Stop),
        }
    }
}

/// Lists the devices that an action would disconnect. Without parameters, the action is suspending the formation.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/affected-devices",
    tag = "formations",
    params(ActionQuery),
    responses((status = 200, body = [AffectedDevice]))
)]
async fn list_affected_devices(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    ask: ReadRequest<ActionQuery>,
) -> HandlerResult<Vec<AffectedDevice>> {
    let action = ask.parameters.action()?;
    let reply = api.service.affected_devices(&ask.call, (&org, &app), action).await?;
    Ok(ApiResponse::of(reply, |devices| devices))
}

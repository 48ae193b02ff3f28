//! Query parameters for certificates, peers and enrollment requests.

use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::IntoParams;

use crate::{Access, RequestState};

/// Filters a formation's certificates by expiry.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ExpiringQuery {
    /// Only valid certificates that expire within this many ms, soonest first. The response is a
    /// single page, and `cursor` is ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiring_within_ms: Option<u64>,
}

/// Filters for certificates across formations.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DevicesQuery {
    /// Only devices whose node ID begins with this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Only valid certificates that expire within this many ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiring_within_ms: Option<u64>,
}

/// Pagination for a formation's peers.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PeersQuery {
    /// The maximum number of peers on a page: 1 to 1000. If omitted, all are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// The opaque position at which the page begins, from the previous page's `Link` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// Filters enrollment requests by state.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct EnrollmentStateQuery {
    /// Only requests in this state.
    #[param(inline)]
    #[serde(default, deserialize_with = "trimmed", skip_serializing_if = "Option::is_none")]
    pub state: Option<RequestState>,
}

/// The action whose affected devices are listed.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AffectedDevicesQuery {
    /// Previews changing `mesh_access` to this value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh_access: Option<Access>,
    /// Previews the revocation of this node ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoke: Option<String>,
    /// With `revoke`: a previous key of the node ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// With `revoke`: also revokes the certificates that the device signed.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eject: Option<bool>,
}

/// Deserializes a state, ignoring the whitespace around it.
fn trimmed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<RequestState>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| RequestState::deserialize(StrDeserializer::new(text.trim()))).transpose()
}

/// Chooses devices by their labels.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SelectorQuery {
    /// Only devices that match a condition such as `team = "north" and type = "truck"`, in the syntax of document
    /// filters. Besides labels, it can use `@name`, `@formation` and `@state`. Requires `certificate:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
}

/// Whether to describe devices by their documents.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct UnitsQuery {
    /// Adds each device's `unit`: its callsign, position and latest values. A search then also finds callsigns and the
    /// keys of these documents. Requires `document:read`, and is audited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub units: Option<bool>,
}

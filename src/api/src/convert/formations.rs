//! Conversions for formations.

use peat_gateway_api_types::{CredentialsView, FormationView};
use peat_gateway_control::Service;
use peat_gateway_control::formations::MeshCredentials;
use peat_gateway_state::record::Formation;

/// Describes a formation with the addresses at which its devices reach the gateway.
pub(crate) fn formation_view(formation: Formation, service: &Service) -> FormationView {
    let port = service.formations.port_of(&formation);
    let addresses = service.formations.addresses_of(&formation);
    let warnings = service.completeness.warnings(&formation);
    let mut resource = FormationView::new(formation);
    resource.mesh_port = port;
    resource.mesh_addresses = addresses;
    resource.warnings = warnings;
    resource
}

/// Describes a mesh's credentials, including its secrets.
pub(crate) fn credentials_view(exported: MeshCredentials) -> CredentialsView {
    CredentialsView {
        mesh_id: exported.mesh_id,
        gateway_id: exported.gateway_id.to_string(),
        credentials: exported.credentials.to_string(),
        device_app_id: exported.device_app_id,
        shared_key: exported.shared_key.to_string(),
        mesh_addresses: exported.mesh_addresses,
    }
}

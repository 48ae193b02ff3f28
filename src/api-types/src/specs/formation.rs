//! The settings of a formation.

use peat_gateway_state::record::EnrollmentSettings;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FieldRule, Spec, rules};
use crate::{Access, EnrollmentBody, FormationView, Policy, SecretText, Status};

/// The settings of a formation. The gateway generates the root of trust of a new one.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Formation)]
#[non_exhaustive]
pub struct FormationSpec {
    /// The formation's ID: 1 to 128 letters, digits, `_` and `-`, beginning with a letter or digit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Determines what a device needs to enroll. Default: `Controlled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrollment_policy: Option<Policy>,
    /// Whether the gateway observes the mesh. Default: `active`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
    /// Devices to dial: `host:port`, or `name@host:port` if the endpoint ID is derived from the name. At most 64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub static_peers: Option<Vec<String>>,
    /// The settings for certificates and mesh access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrollment: Option<EnrollmentBody>,
    /// Whether the formation uses `PEAT_MESH_SHARED_PORT`. Every device then needs a certificate: `mesh_access` must be
    /// `certified`, which becomes the default, and `static_peers` must be empty. Can't be changed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_port: Option<bool>,
    /// The formation's own UDP port. A new formation gets the lowest free port, so `apply` creates formations in the
    /// order of this field, and warns if one has another port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh_port: Option<u16>,
    /// The genesis of an existing mesh, in base64: either plaintext, or encrypted in the single-node gateway's storage
    /// format (`PENV` version 1) with a key that this node has. The mesh name must equal `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, write_only)]
    pub genesis: Option<SecretText>,
    /// The base64 key of an existing peat-node mesh (`PEAT_NODE_SHARED_KEY`), instead of `genesis`. `mesh_access` then
    /// defaults to `secret`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, write_only)]
    pub shared_key: Option<SecretText>,
    /// With `shared_key`: the devices' app ID (`PEAT_NODE_APP_ID`), if it differs from `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_app_id: Option<String>,
    /// Confirms that a new `mesh_access` may disconnect devices. Without it, such a change fails with
    /// `confirmation_required`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disconnect_devices: Option<bool>,
}

impl Spec for FormationSpec {
    const RULES: &'static [FieldRule<Self>] = rules! {
        app_id: [Create, File], required: [Create, File];
        // Suspending and resuming are operations of their own.
        status: [File];
        shared_port: [Create, File];
        mesh_port: [File];
        genesis: [Create];
        shared_key: [Create];
        device_app_id: [Create];
        disconnect_devices: [Update];
    };

    fn normalize(&mut self) {
        self.enrollment_policy.get_or_insert_default();
        self.status.get_or_insert(Status::Active);
        self.static_peers.take_if(|peers| peers.is_empty());
        self.shared_port.take_if(|is_shared| !*is_shared);
        let enrollment = self.enrollment.get_or_insert_default();
        let default = EnrollmentSettings::default();
        enrollment.certificate_validity_ms.get_or_insert(default.certificate_validity_ms);
        enrollment.shares_secret.get_or_insert(default.shares_secret);
        let access = if self.shared_port.is_some() { Access::Certified } else { Access::Automatic };
        enrollment.mesh_access.get_or_insert(access);
        enrollment.unsigned_until.take_if(|until| *until == 0);
    }

    fn resets() -> Self {
        Self { static_peers: Some(Vec::new()), ..Self::default() }
    }
}

/// Returns the stored settings.
impl From<&FormationView> for FormationSpec {
    fn from(formation: &FormationView) -> Self {
        let enrollment = formation.enrollment;
        Self {
            app_id: Some(formation.app_id.clone()),
            enrollment_policy: Some(formation.enrollment_policy),
            status: Some(formation.status),
            static_peers: Some(formation.static_peers.clone()),
            enrollment: Some(EnrollmentBody {
                certificate_validity_ms: Some(enrollment.certificate_validity_ms),
                shares_secret: Some(enrollment.shares_secret),
                mesh_access: Some(enrollment.mesh_access),
                adopts_certificates: enrollment.adopts_certificates.then_some(true),
                unsigned_until: enrollment.unsigned_until,
            }),
            shared_port: Some(formation.shared_port),
            mesh_port: formation.mesh_port.filter(|_| !formation.shared_port),
            genesis: None,
            shared_key: None,
            device_app_id: None,
            disconnect_devices: None,
        }
    }
}

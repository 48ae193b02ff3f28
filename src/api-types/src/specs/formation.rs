//! The settings of a formation.

use peat_gateway_state::record::{EnrollmentSettings, Formation, FormationStatus, MeshAccess};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FieldRule, Spec, rules};
use crate::{Access, EnrollmentBody, Policy, SecretText, Status};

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
    /// Devices to dial: `host:port` or `name@host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub static_peers: Option<Vec<String>>,
    /// The settings for certificates and mesh access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrollment: Option<EnrollmentBody>,
    /// Whether the formation uses `PEAT_MESH_SHARED_PORT`. Can't be changed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_port: Option<bool>,
    /// The formation's own UDP port. A new formation gets the lowest free port, so `apply` creates formations in the
    /// order of this field, and warns if one has another port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh_port: Option<u16>,
    /// The genesis of an existing mesh, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, write_only)]
    pub genesis: Option<SecretText>,
    /// The base64 key of an existing peat-node mesh, instead of `genesis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, write_only)]
    pub shared_key: Option<SecretText>,
    /// With `shared_key`: the devices' app ID, if it differs from `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_app_id: Option<String>,
    /// Confirms that a new `mesh_access` may disconnect devices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disconnect_devices: Option<bool>,
}

impl Spec for FormationSpec {
    const RULES: &'static [FieldRule<Self>] = rules! {
        app_id: [Create, File, Response], required: [Create, File];
        // Suspending and resuming are operations of their own.
        status: [File, Response];
        shared_port: [Create, File, Response];
        // A response has it beside the spec.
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

impl From<&Formation> for FormationSpec {
    fn from(formation: &Formation) -> Self {
        let enrollment = formation.enrollment_settings();
        Self {
            app_id: Some(formation.app_id.as_str().to_owned()),
            enrollment_policy: Some(formation.enrollment_policy.into()),
            status: Some(match formation.status {
                FormationStatus::Active => Status::Active,
                FormationStatus::Suspended => Status::Suspended,
            }),
            static_peers: Some(formation.static_peers.clone()),
            enrollment: Some(EnrollmentBody {
                certificate_validity_ms: Some(enrollment.certificate_validity_ms),
                shares_secret: Some(enrollment.shares_secret),
                mesh_access: Some(enrollment.mesh_access.unwrap_or(MeshAccess::Automatic).into()),
                adopts_certificates: enrollment.adopts().then_some(true),
                unsigned_until: enrollment.unsigned_until,
            }),
            shared_port: Some(formation.uses_shared_port()),
            ..Self::default()
        }
    }
}

/// A stored formation. Its JSON is that of [`crate::FormationView`], plus the settings that were added after that
/// type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FormationResource {
    /// The organization that owns the formation.
    pub org_id: String,
    /// The formation's ID and settings.
    #[serde(flatten)]
    pub spec: FormationSpec,
    /// The mesh's ID: 8 uppercase hexadecimal digits, unique in the cluster.
    pub mesh_id: String,
    /// The UDP port on which the leader listens for this mesh, if it is known.
    pub mesh_port: Option<u16>,
    /// The addresses at which devices reach the gateway in this mesh, as `host:port`; empty if unknown.
    pub mesh_addresses: Vec<String>,
    /// The limits that keep devices from reaching this formation, each with its remedy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The number of documents in the formation, including deleted ones.
    pub documents: u32,
    /// Unix time in ms at which the formation was created.
    pub created_at: u64,
    /// The formation's revision, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// The principal that wrote this revision, if it was recorded.
    pub changed_by: Option<String>,
    /// Unix time in ms at which this revision was written, if it was recorded.
    pub changed_at: Option<u64>,
}

impl FormationResource {
    /// Describes a formation, without the port, addresses and warnings, which depend on the node's configuration.
    pub fn new(formation: Formation) -> Self {
        Self {
            spec: FormationSpec::from(&formation),
            org_id: formation.org_id.as_str().to_owned(),
            mesh_id: formation.mesh_id,
            mesh_port: None,
            mesh_addresses: Vec::new(),
            warnings: Vec::new(),
            documents: formation.documents,
            created_at: formation.created_at,
            revision: formation.revision,
            changed_at: formation.changed.as_ref().map(|changed| changed.at),
            changed_by: formation.changed.map(|changed| changed.by),
        }
    }

    /// Returns the formation's ID.
    pub fn app_id(&self) -> &str {
        self.spec.app_id.as_deref().unwrap_or_default()
    }
}

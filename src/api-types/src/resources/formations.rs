//! API types for formations and their credentials.

use peat_gateway_cdc::sinks::credentials::SecretText;
use peat_gateway_control::formations::{EnrollmentChanges, MeshCredentials};
use peat_gateway_control::mesh_address::MeshAddresses;
use peat_gateway_state::record::{
    EnrollmentPolicy, EnrollmentSettings, Formation, FormationStatus, MeshAccess,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The enrollment policy, which determines what a device needs to enroll.
#[derive(Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
pub(crate) enum Policy {
    /// Anyone, without a credential.
    Open,
    /// Devices with a token, or with an identity that an admission rule allows.
    #[default]
    Controlled,
    /// Only devices that an operator approves.
    Strict,
}

impl From<Policy> for EnrollmentPolicy {
    fn from(policy: Policy) -> Self {
        match policy {
            Policy::Open => EnrollmentPolicy::Open,
            Policy::Controlled => EnrollmentPolicy::Controlled,
            Policy::Strict => EnrollmentPolicy::Strict,
        }
    }
}

impl From<EnrollmentPolicy> for Policy {
    fn from(policy: EnrollmentPolicy) -> Self {
        match policy {
            EnrollmentPolicy::Open => Policy::Open,
            EnrollmentPolicy::Controlled => Policy::Controlled,
            EnrollmentPolicy::Strict => Policy::Strict,
        }
    }
}

/// Whether the gateway observes a mesh.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    /// The leader syncs with the mesh and journals its changes.
    Active,
    /// The gateway does not connect to the mesh, but keeps the formation's data.
    Suspended,
}

/// A formation: one mesh of an organization, with its own root of trust.
#[derive(Serialize, ToSchema)]
pub(crate) struct FormationView {
    /// The organization that owns the formation.
    pub(crate) org_id: String,
    /// The formation's ID, which is also the mesh's name. Chosen at creation and never changed.
    pub(crate) app_id: String,
    /// The mesh's ID: 8 uppercase hexadecimal digits, unique in the cluster.
    pub(crate) mesh_id: String,
    /// Determines what a device needs to enroll.
    pub(crate) enrollment_policy: Policy,
    /// Whether the gateway observes the mesh.
    pub(crate) status: Status,
    /// Mesh nodes that the gateway dials.
    pub(crate) static_peers: Vec<String>,
    /// The settings for certificates and mesh access.
    pub(crate) enrollment: EnrollmentView,
    /// The UDP port on which the leader listens for this mesh, fixed for the lifetime of the formation; null
    /// if `PEAT_MESH_BIND` has port 0.
    pub(crate) mesh_port: Option<u16>,
    /// The addresses at which devices reach the gateway in this mesh, as `host:port`; empty if unknown.
    /// See `PEAT_MESH_ADVERTISE`.
    pub(crate) mesh_addresses: Vec<String>,
    /// The number of documents in the formation, including deleted ones.
    pub(crate) documents: u32,
    /// Unix time in ms at which the formation was created.
    pub(crate) created_at: u64,
    /// The formation's revision, also sent as `ETag`, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub(crate) changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub(crate) changed_at: Option<u64>,
}

impl FormationView {
    pub(crate) fn of(formation: Formation, addresses: &MeshAddresses) -> Self {
        let enrollment = formation.enrollment_settings().into();
        Self {
            mesh_port: addresses.port(formation.mesh_slot),
            mesh_addresses: addresses.of(formation.mesh_slot),
            enrollment,
            org_id: formation.org_id.as_str().to_owned(),
            app_id: formation.app_id.as_str().to_owned(),
            mesh_id: formation.mesh_id,
            enrollment_policy: formation.enrollment_policy.into(),
            status: match formation.status {
                FormationStatus::Active => Status::Active,
                FormationStatus::Suspended => Status::Suspended,
            },
            static_peers: formation.static_peers,
            documents: formation.documents,
            created_at: formation.created_at,
            revision: formation.revision,
            changed_at: formation.changed.as_ref().map(|changed| changed.at),
            changed_by: formation.changed.map(|changed| changed.by),
        }
    }
}

/// The devices from which the gateway accepts changes. A key with a revoked certificate is always rejected.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Access {
    /// Any device with the formation secret, until the formation issues its first certificate. After that,
    /// only devices with a certificate and those that were already admitted without one.
    Automatic,
    /// Devices with a valid certificate.
    Certified,
    /// Any device with the formation secret. Use this for meshes with devices that have no certificates.
    Secret,
}

impl From<Access> for MeshAccess {
    fn from(access: Access) -> Self {
        match access {
            Access::Automatic => Self::Automatic,
            Access::Certified => Self::Certified,
            Access::Secret => Self::Secret,
        }
    }
}

impl From<MeshAccess> for Access {
    fn from(access: MeshAccess) -> Self {
        match access {
            MeshAccess::Automatic => Self::Automatic,
            MeshAccess::Certified => Self::Certified,
            MeshAccess::Secret => Self::Secret,
        }
    }
}

/// A formation's settings for certificates and mesh access.
#[derive(Clone, Copy, Serialize, ToSchema)]
pub(crate) struct EnrollmentView {
    /// The lifetime of new certificates in ms; 0 means no expiry.
    pub(crate) certificate_validity_ms: u64,
    /// Whether an enrolled device receives the formation secret, which is required to join the mesh.
    pub(crate) shares_secret: bool,
    /// The devices from which the gateway accepts changes.
    pub(crate) mesh_access: Access,
}

impl From<EnrollmentSettings> for EnrollmentView {
    fn from(settings: EnrollmentSettings) -> Self {
        let EnrollmentSettings { certificate_validity_ms, shares_secret, mesh_access } = settings;
        let mesh_access = mesh_access.unwrap_or(MeshAccess::Automatic).into();
        Self { certificate_validity_ms, shares_secret, mesh_access }
    }
}

/// Changes to a formation's settings for certificates and mesh access. Omitted fields keep their
/// values.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EnrollmentBody {
    /// The lifetime of new certificates in ms; 0 means no expiry.
    pub(crate) certificate_validity_ms: Option<u64>,
    /// Whether an enrolled device receives the formation secret, which is required to join the mesh.
    pub(crate) shares_secret: Option<bool>,
    /// The devices from which the gateway accepts changes. Requires cluster version 6.
    pub(crate) mesh_access: Option<Access>,
}

impl From<EnrollmentBody> for EnrollmentChanges {
    fn from(body: EnrollmentBody) -> Self {
        let EnrollmentBody { certificate_validity_ms, shares_secret, mesh_access } = body;
        Self {
            certificate_validity_ms,
            shares_secret,
            mesh_access: mesh_access.map(MeshAccess::from),
        }
    }
}

/// A new formation. The gateway generates its root of trust unless one is provided.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FormationBody {
    /// The formation's ID: 1 to 128 letters, digits, `_` and `-`, beginning with a letter or digit.
    pub(crate) app_id: String,
    /// Determines what a device needs to enroll.
    #[serde(default)]
    pub(crate) enrollment_policy: Policy,
    /// Mesh nodes to dial: `host:port`, or `name@host:port` if the endpoint ID is derived from the
    /// node's name. At most 64.
    #[serde(default)]
    pub(crate) static_peers: Vec<String>,
    /// The settings for certificates. By default a certificate is valid for 30 days and comes with
    /// the formation secret.
    pub(crate) enrollment: Option<EnrollmentBody>,
    /// The genesis of an existing mesh, in base64: either plaintext, or encrypted in the single-node
    /// gateway's storage format (`PENV` version 1) with a key that this node has. The mesh name must equal
    /// `app_id`.
    #[schema(value_type = Option<String>, write_only)]
    pub(crate) genesis: Option<SecretText>,
    /// The base64 key of an existing peat-node mesh (`PEAT_NODE_SHARED_KEY`), instead of `genesis`.
    /// `mesh_access` then defaults to `secret`. Requires cluster version 8.
    #[schema(value_type = Option<String>, write_only)]
    pub(crate) shared_key: Option<SecretText>,
    /// With `shared_key`: the devices' app ID (`PEAT_NODE_APP_ID`), if it differs from `app_id`.
    pub(crate) device_app_id: Option<String>,
}

/// Changes to a formation. Omitted fields keep their values.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FormationPatch {
    /// Determines what a device needs to enroll.
    pub(crate) enrollment_policy: Option<Policy>,
    /// Replaces the list of mesh nodes that the gateway dials: `host:port` or `name@host:port`.
    pub(crate) static_peers: Option<Vec<String>>,
    /// The settings for certificates issued after this change.
    pub(crate) enrollment: Option<EnrollmentBody>,
    /// Confirms that a new `mesh_access` may disconnect devices. Without it, such a change fails with
    /// `confirmation_required`.
    #[serde(default)]
    pub(crate) disconnect_devices: bool,
}

/// The secret credentials that a device uses to join a formation's mesh.
#[derive(Serialize, ToSchema)]
pub(crate) struct CredentialsView {
    /// The ID of the mesh that these credentials grant access to.
    pub(crate) mesh_id: String,
    /// The gateway's endpoint ID, for devices that enroll over the mesh: 64 hexadecimal digits. Not secret.
    pub(crate) gateway_id: String,
    /// The mesh credentials in base64, in the format that devices read.
    pub(crate) credentials: String,
    /// The app ID with which devices authenticate: `PEAT_NODE_APP_ID`.
    pub(crate) device_app_id: String,
    /// The formation's secret in base64: `PEAT_NODE_SHARED_KEY`.
    pub(crate) shared_key: String,
    /// The addresses at which devices reach the gateway, as `host:port`; empty if unknown.
    pub(crate) mesh_addresses: Vec<String>,
}

impl From<MeshCredentials> for CredentialsView {
    fn from(exported: MeshCredentials) -> Self {
        Self {
            mesh_id: exported.mesh_id,
            gateway_id: exported.gateway_id.to_string(),
            credentials: exported.credentials.to_string(),
            device_app_id: exported.device_app_id,
            shared_key: exported.shared_key.to_string(),
            mesh_addresses: exported.mesh_addresses,
        }
    }
}

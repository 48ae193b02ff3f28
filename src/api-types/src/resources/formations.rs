//! API types for formations and their credentials.

use peat_gateway_state::record::{
    EnrollmentPolicy, EnrollmentSettings, Formation, FormationStatus, MeshAccess,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use super::secrets::redacted_debug;

/// The enrollment policy, which determines what a device needs to enroll.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum Policy {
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The leader syncs with the mesh and journals its changes.
    Active,
    /// The gateway does not connect to the mesh, but keeps the formation's data.
    Suspended,
}

/// A formation: one mesh of an organization, with its own root of trust.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormationView {
    /// The organization that owns the formation.
    pub org_id: String,
    /// The formation's ID, which is also the mesh's name. Chosen at creation and never changed.
    pub app_id: String,
    /// The mesh's ID: 8 uppercase hexadecimal digits, unique in the cluster.
    pub mesh_id: String,
    /// Determines what a device needs to enroll.
    pub enrollment_policy: Policy,
    /// Whether the gateway observes the mesh.
    pub status: Status,
    /// Mesh nodes that the gateway dials.
    pub static_peers: Vec<String>,
    /// The settings for certificates and mesh access.
    pub enrollment: EnrollmentView,
    /// The UDP port on which the leader listens for this mesh; null if unknown. It is fixed for the lifetime of
    /// the formation, unless `PEAT_MESH_BIND` has port 0.
    pub mesh_port: Option<u16>,
    /// Whether `mesh_port` is the port that formations share, `PEAT_MESH_SHARED_PORT`.
    #[serde(default)]
    pub shared_port: bool,
    /// The addresses at which devices reach the gateway in this mesh, as `host:port`; empty if unknown.
    /// See `PEAT_MESH_ADVERTISE`.
    pub mesh_addresses: Vec<String>,
    /// The limits that keep devices from reaching this formation, each with its remedy; omitted if there are
    /// none. `/completeness` lists them as the gaps `open_file_limit` and `port_not_exposed`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The number of documents in the formation, including deleted ones.
    pub documents: u32,
    /// Unix time in ms at which the formation was created.
    pub created_at: u64,
    /// The formation's revision, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub changed_at: Option<u64>,
}

impl FormationView {
    /// Describes a formation, without the port, addresses and warnings, which depend on the node's configuration.
    pub fn new(formation: Formation) -> Self {
        Self {
            org_id: formation.org_id.as_str().to_owned(),
            app_id: formation.app_id.as_str().to_owned(),
            enrollment_policy: formation.enrollment_policy.into(),
            status: match formation.status {
                FormationStatus::Active => Status::Active,
                FormationStatus::Suspended => Status::Suspended,
            },
            enrollment: formation.enrollment_settings().into(),
            shared_port: formation.uses_shared_port(),
            mesh_id: formation.mesh_id,
            static_peers: formation.static_peers,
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
}

/// The devices from which the gateway accepts changes. A key with a revoked certificate is always rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Access {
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
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct EnrollmentView {
    /// The lifetime of new certificates in ms; 0 means no expiry.
    pub certificate_validity_ms: u64,
    /// Whether an enrolled device receives the formation secret, which is required to join the mesh.
    pub shares_secret: bool,
    /// The devices from which the gateway accepts changes.
    pub mesh_access: Access,
    /// Whether certificates that the mesh's authority signed elsewhere, such as on a single-node gateway, are
    /// adopted on first contact; omitted if false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub adopts_certificates: bool,
    /// Unix time in ms until which devices may enroll without a signature; omitted if that was never allowed, or
    /// was turned off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsigned_until: Option<u64>,
}

impl From<EnrollmentSettings> for EnrollmentView {
    fn from(settings: EnrollmentSettings) -> Self {
        Self {
            certificate_validity_ms: settings.certificate_validity_ms,
            shares_secret: settings.shares_secret,
            mesh_access: settings.mesh_access.unwrap_or(MeshAccess::Automatic).into(),
            adopts_certificates: settings.adopts(),
            unsigned_until: settings.unsigned_until,
        }
    }
}

/// Changes to a formation's settings for certificates and mesh access. Omitted fields keep their
/// values.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnrollmentBody {
    /// The lifetime of new certificates in ms; 0 means no expiry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_validity_ms: Option<u64>,
    /// Whether an enrolled device receives the formation secret, which is required to join the mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shares_secret: Option<bool>,
    /// The devices from which the gateway accepts changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh_access: Option<Access>,
    /// Whether certificates that the mesh's authority signed elsewhere are adopted on first contact. Default: true
    /// for a formation that is created with a `genesis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adopts_certificates: Option<bool>,
    /// Allows the single-node gateway's enrollment request, which has no signature, until this Unix time in ms: at
    /// most 90 days from now. 0 turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsigned_until: Option<u64>,
}

/// The gateway's public identity in a formation's mesh.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct GatewayIdentity {
    /// The gateway's endpoint ID, for devices that enroll over the mesh: 64 hexadecimal digits.
    pub gateway_id: String,
}

/// The secret credentials that a device uses to join a formation's mesh.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct CredentialsView {
    /// The ID of the mesh that these credentials grant access to.
    pub mesh_id: String,
    /// The gateway's endpoint ID, for devices that enroll over the mesh: 64 hexadecimal digits. Not secret.
    pub gateway_id: String,
    /// The mesh credentials in base64, in the format that devices read.
    pub credentials: String,
    /// The app ID with which devices authenticate: `PEAT_NODE_APP_ID`.
    #[serde(default)]
    #[schema(required = true)]
    pub device_app_id: String,
    /// The formation's secret in base64: `PEAT_NODE_SHARED_KEY`.
    #[serde(default)]
    #[schema(required = true)]
    pub shared_key: String,
    /// The addresses at which devices reach the gateway, as `host:port`; empty if unknown.
    #[serde(default)]
    #[schema(required = true)]
    pub mesh_addresses: Vec<String>,
}

redacted_debug!(CredentialsView { mesh_id, gateway_id, device_app_id, mesh_addresses });

//! Commands for formations.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, OrgId};
use crate::record::{EnrollmentPolicy, EnrollmentSettings, FormationStatus, SealedSecret};

/// Atomically creates a formation and its genesis.
///
/// Rejected with: `organization_not_found`, `already_exists`, `mesh_id_taken`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateFormation {
    /// The organization that owns the formation and whose quota applies.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// Derived from the genesis by the proposer: 8 uppercase hex characters.
    #[n(2)]
    pub mesh_id: String,
    /// The requirements for enrolling a device.
    #[n(3)]
    pub enrollment_policy: EnrollmentPolicy,
    /// The genesis, encrypted before it was proposed; record version 1.
    #[n(4)]
    pub genesis: SealedSecret,
    /// Addresses of mesh nodes to dial.
    #[n(5)]
    pub static_peers: Vec<String>,
    /// Certificate issuance settings; `None` uses the defaults.
    #[n(6)]
    pub enrollment: Option<EnrollmentSettings>,
    /// If set, the formation uses the shared port. The value is a new, encrypted private key for that port,
    /// which is stored only if the cluster has none yet. Since version 8.
    #[n(7)]
    pub shared_port_key: Option<SealedSecret>,
}

/// Updates a formation; `None` fields are unchanged. Rejected with: `not_found`, `precondition_failed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UpdateFormation {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation to change.
    #[n(1)]
    pub app_id: AppId,
    /// The revision that the client saw (`If-Match`).
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// The new enrollment policy.
    #[n(3)]
    pub enrollment_policy: Option<EnrollmentPolicy>,
    /// Suspends or resumes the observation of the mesh.
    #[n(4)]
    pub status: Option<FormationStatus>,
    /// Addresses of mesh nodes to dial.
    #[n(5)]
    pub static_peers: Option<Vec<String>>,
    /// Certificate issuance settings.
    #[n(6)]
    pub enrollment: Option<EnrollmentSettings>,
}

/// Deletes a formation with its genesis, peers and documents. Its events stay in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteFormation {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation to delete.
    #[n(1)]
    pub app_id: AppId,
    /// The revision that the client saw (`If-Match`).
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// Whether the sinks get a deletion for each document, instead of the events that they are still owed. Since version 12.
    #[n(3)]
    pub sends_deletions: Option<bool>,
}

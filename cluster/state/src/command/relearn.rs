//! The command with which a restored cluster recovers what its backup lacks. Since cluster version 9.

use minicbor::{Decode, Encode};

use super::SignedCertificate;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};

/// Stores something that the formation's authority signed after the backup. The proposer has verified the signature.
///
/// Rejected with: `formation_not_found`, `issuer_refused`, `key_revoked`, `key_taken`, `node_id_taken`,
/// `certificate_revoked`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Relearn {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// What the authority signed.
    #[n(2)]
    pub signed: Relearned,
}

impl Relearn {
    /// Creates the command.
    pub fn new(formation: (OrgId, AppId), signed: Relearned) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, signed }
    }
}

/// Something that a formation's authority signed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Relearned {
    /// A certificate, which replaces an older one. It may have expired.
    #[n(0)]
    Certificate(#[n(0)] SignedCertificate),
    /// A revocation, which wins over any certificate of its key.
    #[n(1)]
    Revocation {
        /// The revoked key.
        #[n(0)]
        subject: PublicKey,
        /// The node ID that the key was certified for.
        #[n(1)]
        node_id: MeshNodeId,
        /// Unix time of the revocation, in ms.
        #[n(2)]
        revoked_at: u64,
        /// The operator's reason.
        #[n(3)]
        reason: String,
    },
}

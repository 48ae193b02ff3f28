//! What a restored cluster has to catch up on, and the records from which it does (ADR 0007). Since cluster version 10.

use minicbor::{Decode, Encode};

use super::erased::ErasedDocument;
use super::{Certificate, Revocation, Rotation, SealedSecret};
use crate::ids::{AppId, DocumentKey, MeshNodeId, OrgId};

/// The consequences of the latest restore. The default is a cluster that was never restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RestoreState {
    /// The number after which new organizations and new documents count their sequences.
    #[n(0)]
    pub floor: u64,
    /// The first log index after the latest restore of a backup.
    #[n(1)]
    pub index: u64,
    /// The periods whose writes restores have lost, in Unix ms, oldest first.
    #[n(2)]
    pub lost: Vec<(u64, u64)>,
    /// Whether the backup's cluster kept a recovery log that is yet to be replayed.
    #[n(3)]
    pub awaits_log: bool,
    /// Whether a rotation that the backup has in progress blocks the release.
    #[n(4)]
    pub checks_rotations: bool,
    /// Unix time in ms at which the replayed recovery log was written.
    #[n(5)]
    pub replayed_to: Option<u64>,
    /// Whether the replay ends with the release.
    #[n(6)]
    pub releases: bool,
    /// Unix time in ms at which the state was last moved to a new cluster; 0 if it never was.
    #[n(7)]
    pub arrived_at: u64,
}

impl RestoreState {
    /// Whether a rotation may have been finished after the backup, so that its old credentials work again.
    pub fn reopens(&self, rotation: &Rotation) -> bool {
        rotation.is_in_progress() && rotation.index < self.index && self.replayed_to.is_none()
    }
}

/// An entry of the recovery log: something that no restore may undo.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecoveryRecord {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// Tells the formation from others that had its ID. Empty for an erasure, which applies to all of them.
    #[n(2)]
    pub mesh_id: String,
    /// What has happened.
    #[n(3)]
    pub fact: RecoveryFact,
}

/// The content of a [`RecoveryRecord`]. A formation's records are replayed in the order of these variants.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RecoveryFact {
    /// The latest rotation, with the formation's genesis and the one that has its previous secret.
    #[n(0)]
    Rotation(#[n(0)] Rotation, #[n(1)] SealedSecret, #[n(2)] Option<SealedSecret>),
    /// A certificate that a rotation has reissued. Its device can't renew, and doesn't publish it.
    #[n(1)]
    Reissue(#[n(0)] Certificate),
    /// A revoked key.
    #[n(2)]
    Revocation(#[n(0)] Revocation),
    /// A node ID that was revoked before its key was known.
    #[n(3)]
    RevokedNode(#[n(0)] MeshNodeId),
    /// An erased document.
    #[n(4)]
    Erasure(#[n(0)] DocumentKey, #[n(1)] ErasedDocument),
}

impl RecoveryFact {
    /// Returns the position of this kind of fact in a replay.
    pub const fn rank(&self) -> u8 {
        match self {
            Self::Rotation(..) => 0,
            Self::Reissue(_) => 1,
            Self::Revocation(_) => 2,
            Self::RevokedNode(_) => 3,
            Self::Erasure(..) => 4,
        }
    }
}

/// The content of one node's recovery log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecoveryLog {
    /// The cluster's clock in the state that the node has read, in Unix ms.
    #[n(0)]
    pub written_at: u64,
    /// All records, not only the latest ones, so that any one copy is enough.
    #[n(1)]
    pub records: Vec<RecoveryRecord>,
    /// The ID of the node's cluster.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// Unix time in ms at which that cluster was made from another; 0 if it wasn't.
    #[n(3)]
    pub restored_at: u64,
}

//! What a restored cluster has to catch up on, and the records from which it does (ADR 0007). Since cluster version 10.

use minicbor::{Decode, Encode};

use super::erased::ErasedDocument;
use super::{AccessDecision, Certificate, Revocation, Rotation, SealedSecret};
use crate::ids::{AppId, DocumentKey, MeshNodeId, OrgId};
use crate::version_gates::LINEAGE_FROM;

/// Maximum number of predecessors that are remembered. A new one evicts the oldest.
const PREDECESSORS_MAX: usize = 256;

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
    /// Whether the recovery log is yet to be replayed, or waived by an operator.
    #[n(3)]
    pub awaits_log: bool,
    /// Whether a rotation that the backup has in progress blocks the release. Only restores by releases up to 0.1.2 set it.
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
    /// The clusters that this one continues, oldest first; `None` if it was made before cluster version 11.
    #[n(8)]
    pub predecessors: Option<Vec<[u8; 16]>>,
    /// Unix time in ms of the latest release. Since cluster version 11.
    #[n(9)]
    pub released_at: Option<u64>,
    /// The log that has what the state lacks. Since cluster version 11.
    #[n(10)]
    pub expected_log: Option<ExpectedLog>,
}

/// The cluster whose log a state must replay. It precedes the state's origin if that was held, or had yet to replay it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExpectedLog {
    /// That cluster's ID.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// Unix time in ms up to which the state includes that cluster's.
    #[n(1)]
    pub as_of: u64,
}

impl RestoreState {
    /// Whether a rotation may have been finished after the backup, so that its old credentials work again.
    pub fn reopens(&self, rotation: &Rotation) -> bool {
        rotation.is_in_progress() && rotation.index < self.index && self.replayed_to.is_none()
    }

    /// Sets the predecessors to those that are `known`, and one more.
    pub(crate) fn add_predecessor(&mut self, mut known: Vec<[u8; 16]>, cluster_id: [u8; 16]) {
        known.retain(|one| *one != cluster_id);
        known.push(cluster_id);
        known.drain(..known.len().saturating_sub(PREDECESSORS_MAX));
        self.predecessors = Some(known);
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
    /// Unix time in ms at which the formation was created, because an imported one can have the mesh ID of a deleted one.
    /// Only files have it, and `apply` ignores it.
    #[n(4)]
    pub formation_created_at: Option<u64>,
}

impl RecoveryRecord {
    /// Returns the form of the record that a cluster of this version can apply.
    #[must_use]
    pub fn for_version(&self, version: u16) -> Self {
        let mut record = Self { formation_created_at: None, ..self.clone() };
        if let RecoveryFact::Rotation(rotation, ..) = &mut record.fact
            && version < LINEAGE_FROM
        {
            rotation.order = None;
        }
        record
    }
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
    /// Unix time in ms at which that cluster went into service in place of another; 0 if it didn't.
    #[n(3)]
    pub began_at: u64,
    /// The destinations that the cluster had used by then; `None` if an earlier release wrote the file.
    #[n(4)]
    pub destinations: Option<Vec<String>>,
    /// The other clusters whose logs the cluster has found at its destination.
    #[n(5)]
    pub sightings: Option<Vec<Sighting>>,
    /// Set if the cluster requires the FIPS build.
    #[n(6)]
    pub requires_fips: Option<bool>,
    /// All records about roles and people. Since cluster version 12.
    #[n(7)]
    pub access: Option<Vec<AccessDecision>>,
    /// The cluster's outbound list as JSON, if it has one. Since cluster version 12.
    #[n(8)]
    pub outbound_allow: Option<String>,
}

impl RecoveryLog {
    /// Whether it has anything to replay.
    pub fn has_records(&self) -> bool {
        !self.records.is_empty() || self.access.as_ref().is_some_and(|all| !all.is_empty())
    }
}

/// Another cluster's log, as a running cluster has found it. This shows without any clock that both were in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Sighting {
    /// The other cluster's ID.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// The latest [`RecoveryLog::written_at`] that was found.
    #[n(1)]
    pub written_at: u64,
    /// Whether the log appeared between two consecutive reads of the destination.
    #[n(2)]
    pub saw_start: bool,
}

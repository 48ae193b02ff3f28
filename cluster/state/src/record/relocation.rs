//! The move of an organization to another cluster (ADR 0007). Since cluster version 9.
//!
//! ```text
//!  source   Stopping ──► Stopped ──────────────────────► HandedOver
//!                           │ snapshot: InTransit          ▲ receipt   │ release code
//!  target                   └──────────────────► Arrived ──┘           └──► no record: the organization runs
//! ```

use minicbor::{Decode, Encode};

use crate::hash::sha256;
use crate::ids::OrgId;

/// Number of bytes of the checksum in a receipt, and of a release code.
const CODE_BYTES: usize = 8;

/// An organization that is being moved. While it has this record, it can be read and access to it can be revoked,
/// but it does nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Relocation {
    /// The organization.
    #[n(0)]
    pub org_id: OrgId,
    /// The ID of the cluster that it leaves.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub source: [u8; 16],
    /// The log index in that cluster at which the move began, or at which a revocation last outdated its snapshot. A
    /// receipt is valid only for this index.
    #[n(2)]
    pub index: u64,
    /// When the move began, in Unix ms.
    #[n(3)]
    pub began_at: u64,
    /// How far the move has come in this cluster.
    #[n(4)]
    pub phase: RelocationPhase,
    /// Whether an operator has begun to delete the copy that a handover left behind.
    #[n(5)]
    pub is_pruned: bool,
    /// When the source last revoked access that a snapshot may still grant, in Unix ms. Since cluster version 10.
    #[n(6)]
    pub revoked_at: Option<u64>,
}

/// The progress of a [`Relocation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum RelocationPhase {
    /// The source accepts no writes, and its leader may still be delivering.
    #[n(0)]
    Stopping,
    /// The source's cursors and audit chain are final. The move can still be canceled.
    #[n(1)]
    Stopped,
    /// The source has permanently given the organization to the cluster with this ID.
    #[n(2)]
    HandedOver(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]),
    /// The record is in the snapshot that carries the organization. No running cluster has this phase.
    #[n(3)]
    InTransit,
    /// The target waits for the release code.
    #[n(4)]
    Arrived,
}

impl Relocation {
    /// Returns a move that has just begun.
    pub fn new(org_id: OrgId, origin: ([u8; 16], u64), began_at: u64) -> Self {
        let (source, index) = origin;
        Self {
            org_id,
            source,
            index,
            began_at,
            phase: RelocationPhase::Stopping,
            is_pruned: false,
            revoked_at: None,
        }
    }

    /// Whether this cluster is the source, and the organization's rows are final and whole.
    pub fn is_exportable(&self) -> bool {
        matches!(self.phase, RelocationPhase::Stopped | RelocationPhase::HandedOver(_))
            && !self.is_pruned
    }

    /// Returns the text with which the cluster `target` shows that it has the snapshot of this move.
    pub fn receipt(&self, target: [u8; 16]) -> String {
        format!("{}-{}", hex(&target), self.checksum("receipt", target))
    }

    /// Returns the cluster that issued a receipt; `None` unless the receipt is for this move.
    pub fn target_of(&self, receipt: &str) -> Option<[u8; 16]> {
        let target = u128::from_str_radix(receipt.split_once('-')?.0, 16).ok()?.to_be_bytes();
        (self.receipt(target) == receipt && target != self.source).then_some(target)
    }

    /// Returns the text with which the source shows that it has handed the organization over to `target`.
    ///
    /// It guards against mistakes, not against an administrator, who could compute it.
    pub fn release_code(&self, target: [u8; 16]) -> String {
        self.checksum("release", target)
    }

    fn checksum(&self, purpose: &str, target: [u8; 16]) -> String {
        let digest = sha256([purpose.as_bytes(), &self.source, &self.index.to_be_bytes(), &target]);
        hex(digest.0.get(..CODE_BYTES).unwrap_or_default())
    }
}

/// A cluster that has taken over an organization. Sinks' destinations keep knowing it by its predecessor's ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Successor {
    /// The ID of the cluster that the organization moved to.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// The ID by which destinations know it.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub known_as: [u8; 16],
}

impl Successor {
    /// Creates the record.
    pub fn new(cluster_id: [u8; 16], known_as: [u8; 16]) -> Self {
        Self { cluster_id, known_as }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

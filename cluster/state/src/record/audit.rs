//! The audit log: one hash chain per organization, one for the cluster.

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::actor::Actor;
use super::{AuditAction, AuditDetail, audit_before_version_10};
use crate::ids::{AppId, Hash32, MeshNodeId, OrgId};

/// One entry. `hash` = SHA-256(previous hash ‖ CBOR of all other fields).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct AuditEntry {
    /// Position in the chain, from 1, without gaps.
    #[n(0)]
    pub number: u64,
    /// Unix time in ms, stamped by the leader.
    #[n(1)]
    pub time: u64,
    /// Log index of the command.
    #[n(2)]
    pub index: u64,
    /// The caller that the entry is attributed to.
    #[n(3)]
    pub actor: Actor,
    /// The stored action, which may be more general than [`AuditEntry::operation`].
    #[n(4)]
    pub action: AuditAction,
    /// The resource that the action targeted: `formation/acme/alpha`, `sink/acme/01J…`.
    #[n(5)]
    pub target: String,
    /// `done`, `decided` for a membership change (which is made afterward), or the rejection code.
    #[n(6)]
    pub result: String,
    /// Number of rejections or reads aggregated in this entry; 1 for all other entries.
    #[n(7)]
    pub count: u32,
    /// Hash of the previous entry; zeros for the first.
    #[n(8)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub previous: Hash32,
    /// Hash of this entry.
    #[n(9)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub hash: Hash32,
    /// What changed and why. Written since cluster version 7; never an empty list.
    #[n(10)]
    pub details: Option<Vec<AuditDetail>>,
}

impl AuditEntry {
    /// Returns exactly what was done.
    pub fn operation(&self) -> AuditAction {
        let refined = match self.detail(AuditDetail::OPERATION) {
            Some(word) => self.action.refined_by(word),
            None => audit_before_version_10::recognize(
                self.action,
                &self.target,
                self.details.as_deref().unwrap_or_default(),
            ),
        };
        refined.unwrap_or_else(|| self.general_action())
    }

    /// Returns whether a search for this action finds the entry. A general action includes those stored under it.
    pub fn is(&self, action: AuditAction) -> bool {
        self.general_action() == action || self.operation().word() == action.word()
    }

    fn general_action(&self) -> AuditAction {
        match self.action {
            AuditAction::Rejected if self.result == "done" => AuditAction::SaveSnapshot,
            action => action,
        }
    }

    /// Returns the value of the detail with this name.
    pub fn detail(&self, name: &str) -> Option<&str> {
        let found = self.details.iter().flatten().find(|detail| detail.name == name);
        found.map(|detail| detail.value.as_str())
    }
}

/// A pointer to an entry that must be found without a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditMark<'m> {
    /// The chain's newest checkpoint.
    Checkpoint,
    /// The entry that last set a formation's enrollment policy.
    Policy(&'m AppId),
    /// The entry that last admitted a device.
    Admission(&'m AppId, &'m MeshNodeId),
    /// The last entry of the given chain that the owner's audit forwarding has processed.
    Forwarded(Option<&'m OrgId>),
}

/// The head of a chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditHead {
    /// Number of the newest entry; 0 before the first.
    #[n(0)]
    pub number: u64,
    /// The hash of the last entry, which the next entry chains to.
    #[n(1)]
    pub hash: Hash32,
}

pub(crate) fn as_hex<S: serde::Serializer>(hash: &Hash32, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(hash)
}

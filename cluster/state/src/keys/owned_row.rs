//! The rows that the cluster or an organization keeps in the cluster's key space.

use super::{KeyRange, RowKind, kinds, organization_id, scope};
use crate::codec::take_text;
use crate::ids::OrgId;

/// A kind of row in [`crate::Space::Cluster`] that exists per organization, or per audit chain. The rows of one kind
/// are adjacent, so the leader finds them without visiting every organization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnedRow {
    /// A list of [`crate::record::Erasure`].
    Erasures,
    /// A list of [`crate::record::DeletedContent`].
    DeletedContent,
    /// The maximum age of the chain's entries, in ms.
    AuditRetention,
    /// The [`crate::record::AuditHead`] of the last entry that retention has removed. Outlives the organization.
    AuditFloor,
    /// The organization's last sequence in the state that this cluster was restored from.
    RestoredHead,
    /// The prefix of the owner's [`super::notifier`] rows.
    Notifiers,
    /// The organization's [`crate::record::Relocation`].
    Relocation,
    /// A list of [`crate::record::Successor`].
    Successors,
    /// The unfinished deletions of the organization or its formations. Outlives the organization.
    Deletions,
    /// The cluster's unresolved jump of the clock.
    ClockJump,
    /// The cluster's latest expiry time of a used credential that was purged.
    PurgedCredentials,
    /// The prefix of the records of an organization's erased documents. They outlive the organization.
    ErasedDocuments,
    /// Present if the organization's size limit for history also covers its kept versions.
    VersionLimit,
    /// What the cluster has to catch up on after its latest restore.
    RestoreState,
    /// The directories and buckets in which the cluster's nodes keep the recovery log.
    RecoveryDestinations,
    /// The periods that the cluster's clock has skipped.
    ClockGaps,
    /// The cluster's security settings.
    SecuritySettings,
    /// The fingerprints of the keys that existed when the FIPS build became required.
    KeysBeforeFips,
    /// The prefix of the owner's [`crate::record::AccessDecision`] rows. They outlive an organization.
    AccessDecisions,
}

impl OwnedRow {
    /// Returns the key of an owner's row. The owner `None` is the cluster.
    pub fn key(self, owner: Option<&OrgId>) -> Vec<u8> {
        self.kind().prefix(&[scope(owner)]).into_bytes()
    }

    /// Returns the range of all owners' rows.
    pub fn range(self) -> KeyRange {
        self.kind().prefix(&[]).range()
    }

    /// Extracts the organization from a key; `None` for the cluster's row.
    pub fn owner(key: &[u8]) -> Option<OrgId> {
        organization_id(take_text(key)?.1).filter(|org| !org.as_str().is_empty())
    }

    fn kind(self) -> &'static RowKind {
        match self {
            Self::Erasures => &kinds::ERASURES,
            Self::DeletedContent => &kinds::DELETED_CONTENT,
            Self::AuditRetention => &kinds::AUDIT_RETENTION,
            Self::AuditFloor => &kinds::AUDIT_FLOOR,
            Self::RestoredHead => &kinds::RESTORED_HEAD,
            Self::Notifiers => &kinds::NOTIFIER,
            Self::Relocation => &kinds::MOVE,
            Self::Successors => &kinds::SUCCESSORS,
            Self::Deletions => &kinds::PENDING_DELETIONS,
            Self::ClockJump => &kinds::CLOCK_JUMP,
            Self::ClockGaps => &kinds::CLOCK_GAPS,
            Self::SecuritySettings => &kinds::SECURITY_SETTINGS,
            Self::KeysBeforeFips => &kinds::KEYS_BEFORE_FIPS,
            Self::PurgedCredentials => &kinds::PURGED_CREDENTIALS,
            Self::ErasedDocuments => &kinds::ERASED_DOCUMENT,
            Self::AccessDecisions => &kinds::ACCESS_DECISION,
            Self::VersionLimit => &kinds::VERSION_LIMIT,
            Self::RestoreState => &kinds::RESTORE_STATE,
            Self::RecoveryDestinations => &kinds::RECOVERY_DESTINATIONS,
        }
    }
}

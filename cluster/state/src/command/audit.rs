//! Audit log commands. In each, an `org_id` of `None` refers to the cluster's chain.

use minicbor::{Decode, Encode};

use super::{Actor, Fence};
use crate::ids::OrgId;
use crate::record::{AuditAction, AuditDetail, Checkpoint, ForwardingSettings, SealedSecret};

/// Writes a node's batch of accesses that changed no state to the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordAccesses {
    /// Each becomes one entry.
    #[n(0)]
    pub accesses: Vec<AccessRecord>,
}

/// Identical accesses by one caller, aggregated into one record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessRecord {
    /// The organization's ID and creation time. If it has been deleted, the entry goes to the cluster's chain.
    #[n(0)]
    pub organization: Option<(OrgId, u64)>,
    /// The caller, with the ID of the first request.
    #[n(1)]
    pub actor: Actor,
    /// The kind of access.
    #[n(2)]
    pub action: AuditAction,
    /// What was accessed.
    #[n(3)]
    pub target: String,
    /// Number of requests.
    #[n(4)]
    pub count: u32,
    /// The times of the requests, and any other details for the entry.
    #[n(5)]
    pub details: Vec<AuditDetail>,
}

/// Appends a checkpoint to a chain. Rejected with: `not_found`, `already_exists`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignAudit {
    /// The chain that was signed.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// Signed by the proposer, because `apply` holds no key.
    #[n(1)]
    pub checkpoint: Checkpoint,
    /// The signing key, included with the cluster's first checkpoint.
    #[n(2)]
    pub new_key: Option<SealedSecret>,
}

/// Configures or disables forwarding of a chain.
///
/// Rejected with: `not_found`, `organization_not_found`, `precondition_failed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetForwarding {
    /// The owner of the forwarding configuration.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The revision from `If-Match`.
    #[n(1)]
    pub expected_revision: Option<u64>,
    /// `None` disables forwarding and deletes its positions.
    #[n(2)]
    pub settings: Option<ForwardingSettings>,
    /// Replaces the stored credentials; `None` deletes them.
    #[n(3)]
    pub credentials: Option<SealedSecret>,
}

/// Records what a forwarding destination has acknowledged, or why it failed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportForwarding {
    /// The proposer's fencing token. The command is rejected if it is stale.
    #[n(0)]
    pub fence: Fence,
    /// The owner of the forwarding configuration.
    #[n(1)]
    pub org_id: Option<OrgId>,
    /// The revision of the settings. A report for an outdated revision is ignored.
    #[n(2)]
    pub revision: u64,
    /// A chain, and the last entry number of it that the destination has received.
    #[n(3)]
    pub reached: Option<(Option<OrgId>, u64)>,
    /// Why the attempt failed.
    #[n(4)]
    pub failure: Option<String>,
}

/// Minimum age at which audit entries may be removed, in ms.
pub const AUDIT_AGE_MS_MIN: u64 = 10_000;

/// Sets or removes the retention of an audit chain. Rejected with: `organization_not_found`, `invalid_settings`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SetAuditRetention {
    /// The chain's organization; `None` selects the cluster's chain.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The age at which entries are removed; `None` keeps them all.
    #[n(1)]
    pub max_age_ms: Option<u64>,
}

impl SetAuditRetention {
    /// Creates the command.
    pub fn new(org_id: Option<OrgId>, max_age_ms: Option<u64>) -> Self {
        Self { org_id, max_age_ms }
    }
}

/// Removes a bounded number of the entries that [`crate::query::removable_audit`] allows, and records that in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct TrimAudit {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The chain's organization; `None` selects the cluster's chain.
    #[n(1)]
    pub org_id: Option<OrgId>,
}

impl TrimAudit {
    /// Creates the command.
    pub fn new(fence: Fence, org_id: Option<OrgId>) -> Self {
        Self { fence, org_id }
    }
}

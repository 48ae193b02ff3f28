//! Commands on the audit log. In each, an `org_id` of `None` names the cluster's chain.

use minicbor::{Decode, Encode};

use super::{Actor, Fence};
use crate::ids::OrgId;
use crate::record::{AuditAction, AuditDetail, Checkpoint, ForwardingSettings, SealedSecret};

/// Writes accesses into the audit log that changed no state, and that a node has collected.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordAccesses {
    /// Each becomes one entry.
    #[n(0)]
    pub accesses: Vec<AccessRecord>,
}

/// Equal accesses of one caller, counted together.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessRecord {
    /// The organisation's id and creation time. If that organisation is gone, the entry goes into the cluster's chain.
    #[n(0)]
    pub organization: Option<(OrgId, u64)>,
    /// The caller, with the id of the first request.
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
    /// When the requests came, and what else the entry shall say.
    #[n(5)]
    pub details: Vec<AuditDetail>,
}

/// Appends a checkpoint to a chain. Refused: `not_found`, `already_exists`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignAudit {
    /// The chain that was signed.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// Signed by the proposer, because `apply` holds no key.
    #[n(1)]
    pub checkpoint: Checkpoint,
    /// The signing key, with the cluster's first checkpoint.
    #[n(2)]
    pub new_key: Option<SealedSecret>,
}

/// Sets or ends the forwarding of a chain. Refused: `not_found`, `organization_not_found`, `precondition_failed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetForwarding {
    /// The owner of the forwarding.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The revision of `If-Match`.
    #[n(1)]
    pub expected_revision: Option<u64>,
    /// `None` ends the forwarding and forgets its positions.
    #[n(2)]
    pub settings: Option<ForwardingSettings>,
    /// Replaces the stored credentials; `None` deletes them.
    #[n(3)]
    pub credentials: Option<SealedSecret>,
}

/// Notes what the destination of a forwarding has acknowledged, or why the destination failed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportForwarding {
    /// Refused if stale.
    #[n(0)]
    pub fence: Fence,
    /// The owner of the forwarding.
    #[n(1)]
    pub org_id: Option<OrgId>,
    /// A report about replaced settings changes nothing.
    #[n(2)]
    pub revision: u64,
    /// A chain, and the number up to which the destination has that chain.
    #[n(3)]
    pub reached: Option<(Option<OrgId>, u64)>,
    /// Why the attempt failed.
    #[n(4)]
    pub failure: Option<String>,
}

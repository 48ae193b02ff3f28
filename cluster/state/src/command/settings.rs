//! Commands for cluster settings and for auditing rejected requests.

use minicbor::{Decode, Encode};

use super::Actor;
use crate::ids::OrgId;
use crate::record::{AuditDetail, ClusterSettings, Upgrade};

/// Writes the cluster's initial settings. Proposed by the first leader; repeating it is a no-op.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InitializeCluster {
    /// The Raft term of the proposer.
    #[n(0)]
    pub term: u64,
    /// The initial settings.
    #[n(1)]
    pub settings: ClusterSettings,
}

/// Updates settings; `None` fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UpdateSettings {
    /// How long idempotency records are retained, in ms: 60,000 to 86,400,000.
    #[n(0)]
    pub idempotency_retention_ms: Option<u64>,
    /// How long delivered journal rows are kept, in ms.
    #[n(1)]
    pub journal_retention_ms: Option<u64>,
    /// Whether the leader or an operator finishes an upgrade.
    #[n(2)]
    pub upgrade: Option<Upgrade>,
    /// Releases a restored cluster, so that it starts delivering and observing meshes. Requires version 6.
    #[n(3)]
    pub releases_restored: Option<bool>,
}

/// Maximum number of rejections in one [`RecordRejections`]; more are rejected with `too_many_refusals`.
pub const REJECTIONS_PER_COMMAND_MAX: usize = 256;
/// Allowed range for the retention of idempotency records, in ms.
pub const IDEMPOTENCY_RETENTION_MS: std::ops::RangeInclusive<u64> = 60_000..=86_400_000;

/// Writes the rejections that a node collected over at most one minute to the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordRejections {
    /// The aggregated rejections, at most 256.
    #[n(0)]
    pub rejections: Vec<RejectionRecord>,
}

/// Rejections of one kind from one source within one minute.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RejectionRecord {
    /// The organization whose chain gets the entry, if it exists; otherwise the cluster's chain
    /// does.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The caller whose requests were rejected.
    #[n(1)]
    pub actor: Actor,
    /// The request's method and route.
    #[n(2)]
    pub target: String,
    /// The error code.
    #[n(3)]
    pub code: String,
    /// The number of occurrences, at least 1.
    #[n(4)]
    pub count: u32,
    /// Details for the audit entry, such as the caller's stable identity. Requires cluster version 8 if set.
    #[n(5)]
    pub details: Option<Vec<AuditDetail>>,
}

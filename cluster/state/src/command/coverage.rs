//! Commands about what sinks lack.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};
use crate::record::withheld::WithheldContent;
use crate::record::{BackfillScope, Opening, PendingRepair};

/// An operator's decision about what a sink lacks. Rejected with: `not_found`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangeCoverage {
    /// The organization that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink's ID.
    #[n(1)]
    pub sink_id: SinkId,
    /// The decision.
    #[n(2)]
    pub change: CoverageChange,
}

impl ChangeCoverage {
    /// Creates the command.
    pub fn new(org_id: OrgId, sink_id: SinkId, change: CoverageChange) -> Self {
        Self { org_id, sink_id, change }
    }
}

/// The content of [`ChangeCoverage`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum CoverageChange {
    /// Sends the documents that the sink lacks.
    #[n(0)]
    Backfill {
        /// The documents to consider.
        #[n(0)]
        scope: BackfillScope,
        /// Whether to include those that the sink already has.
        #[n(1)]
        resends: bool,
    },
    /// Cancels the backfills, and ends the warnings about the recorded skips.
    #[n(1)]
    Dismiss,
    /// Starts the pending repair or, if `false`, continues without it.
    #[n(2)]
    Repair(#[n(0)] bool),
}

impl CoverageChange {
    /// Returns the names and values for the audit log.
    pub(crate) fn details(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Backfill { scope, resends } => {
                let parts = [
                    ("backfill", Some(if *resends { "all" } else { "missing" }.to_owned())),
                    ("formation", scope.app_id.as_ref().map(ToString::to_string)),
                    ("collection", scope.collection.clone()),
                    ("document", scope.document.as_ref().map(ToString::to_string)),
                ];
                parts.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
            }
            Self::Dismiss => vec![("backfill", "dismissed".to_owned())],
            Self::Repair(true) => vec![("repair", "confirmed".to_owned())],
            Self::Repair(false) => vec![("repair", "declined".to_owned())],
        }
    }
}

/// The leader's report about what a sink lacks. Rejected with: `not_found`, or `precondition_failed` if the sink has
/// been modified in the meantime.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReportCoverage {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the sink.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink's ID.
    #[n(2)]
    pub sink_id: SinkId,
    /// The revision of the sink that the update applies to.
    #[n(3)]
    pub revision: u64,
    /// What to record.
    #[n(4)]
    pub update: CoverageUpdate,
}

impl ReportCoverage {
    /// Creates the command.
    pub fn new(fence: Fence, sink: (OrgId, SinkId), revision: u64, update: CoverageUpdate) -> Self {
        let (org_id, sink_id) = sink;
        Self { fence, org_id, sink_id, revision, update }
    }
}

/// The content of [`ReportCoverage`]. Applying an update twice has no further effect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum CoverageUpdate {
    /// Delivery is about to start with these settings.
    #[n(0)]
    Opened(#[n(0)] Opening),
    /// A backfill has made progress.
    #[n(1)]
    Backfilled {
        /// See [`crate::record::Backfill::index`].
        #[n(0)]
        index: u64,
        /// The last document that is done; `None` if the backfill has finished.
        #[n(1)]
        position: Option<(AppId, DocumentKey)>,
        /// The backfill's total of sent documents.
        #[n(2)]
        sent: u64,
    },
    /// The destination lost data, and an operator has to confirm the repair.
    #[n(2)]
    Lost(#[n(0)] PendingRepair),
    /// These events are about to be delivered without their readable content. Requires version 11.
    #[n(3)]
    Withheld(#[n(0)] Vec<WithheldContent>),
}

/// Journals a deletion for each document that a deleted formation had. Has no effect the second time. Rejected with:
/// `organization_not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SendDeletions {
    /// The organization that owned the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The deleted formation's ID.
    #[n(1)]
    pub app_id: AppId,
}

impl SendDeletions {
    /// Creates the command.
    pub fn new(org_id: OrgId, app_id: AppId) -> Self {
        Self { org_id, app_id }
    }
}

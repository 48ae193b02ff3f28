//! Commands for jobs. A job is identified by its owner (`None` for the cluster) and its starting log index.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{OrgId, SinkId};
use crate::record::JobProgress;

/// Starts a job.
///
/// Rejected with: `organization_not_found`, `not_found`, or `already_exists` if the owner already has such a job running.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StartJob {
    /// Verifies an organization's audit chain, or the cluster's.
    #[n(0)]
    Verify(#[n(0)] Option<OrgId>),
    /// Instructs the members to save a snapshot.
    #[n(1)]
    Backup,
    /// Compares a sink's destination with the gateway's documents. Requires version 8.
    #[n(2)]
    VerifySink {
        /// The organization that owns the sink.
        #[n(0)]
        org_id: OrgId,
        /// The sink whose destination is read.
        #[n(1)]
        sink_id: SinkId,
        /// Whether documents that differ are delivered again.
        #[n(2)]
        repair: bool,
    },
}

impl StartJob {
    /// Returns the organization that will own the job.
    pub fn owner(&self) -> Option<&OrgId> {
        match self {
            StartJob::Verify(chain) => chain.as_ref(),
            StartJob::Backup => None,
            StartJob::VerifySink { org_id, .. } => Some(org_id),
        }
    }
}

/// Cancels a running job; a finished job is unchanged. Rejected with: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CancelJob {
    /// The job's owner.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The job's log index.
    #[n(1)]
    pub index: u64,
}

/// Records the progress of a running job.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportJob {
    /// The proposer's fencing token. The command is rejected if it is stale.
    #[n(0)]
    pub fence: Fence,
    /// The job's owner.
    #[n(1)]
    pub org_id: Option<OrgId>,
    /// The job's log index.
    #[n(2)]
    pub index: u64,
    /// Replaces the stored progress.
    #[n(3)]
    pub progress: JobProgress,
}

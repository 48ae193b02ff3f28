//! Commands on jobs. A job is named by its owner (`None`: the cluster) and the log index at which it began.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::OrgId;
use crate::record::JobProgress;

/// Begins a job. Refused: `organization_not_found`; `already_exists` while the owner has such a job running.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StartJob {
    /// Verifies an organisation's audit chain, or the cluster's.
    #[n(0)]
    Verify(#[n(0)] Option<OrgId>),
    /// Has the members save a snapshot.
    #[n(1)]
    Backup,
}

impl StartJob {
    /// Returns the organisation that will own the job.
    pub fn owner(&self) -> Option<&OrgId> {
        match self {
            StartJob::Verify(chain) => chain.as_ref(),
            StartJob::Backup => None,
        }
    }
}

/// Ends a running job; a finished job stays as it is. Refused: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CancelJob {
    /// The job's owner.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The job's log index.
    #[n(1)]
    pub index: u64,
}

/// Notes the progress of a running job.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportJob {
    /// Refused if stale.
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

//! Jobs: long work whose progress every node can show, and which the next leader continues.

use minicbor::{Decode, Encode};

use super::AuditHead;
use crate::ids::{OrgId, SinkId};

/// Most jobs that are kept for one organisation, or for the cluster. A further job replaces the oldest finished one.
pub const JOBS_KEPT: usize = 50;

/// A job, running or finished.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Job {
    /// The organisation that owns the job; `None` for the cluster.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// Log index of the command that began the job.
    #[n(1)]
    pub index: u64,
    /// What the job does.
    #[n(2)]
    pub task: JobTask,
    /// Items to work through: letters, entries or snapshots.
    #[n(3)]
    pub total: u64,
    /// How far the job is.
    #[n(4)]
    pub progress: JobProgress,
    /// Unix time in ms.
    #[n(5)]
    pub began_at: u64,
    /// The principal that asked for the job.
    #[n(6)]
    pub began_by: String,
    /// Unix time in ms; `None` while the job runs.
    #[n(7)]
    pub finished_at: Option<u64>,
}

/// What a job does.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum JobTask {
    /// Delivers dead letters again.
    #[n(0)]
    Redrive {
        /// The sink of the letters.
        #[n(0)]
        sink_id: SinkId,
        /// The letters; emptied when the job finishes.
        #[n(1)]
        sequences: Vec<u64>,
    },
    /// Recomputes the owner's audit chain up to the head that the chain had when the job began.
    #[n(1)]
    Verify(#[n(0)] AuditHead),
    /// Has the members save a snapshot into their backup directories.
    #[n(2)]
    Backup,
}

/// How far a job is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct JobProgress {
    /// Whether the job runs, or how it ended.
    #[n(0)]
    pub state: JobState,
    /// Items that succeeded.
    #[n(1)]
    pub done: u64,
    /// Items that failed.
    #[n(2)]
    pub failed: u64,
    /// The result or the first failure, for people.
    #[n(3)]
    pub message: Option<String>,
}

/// Whether a job runs, or how it ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum JobState {
    /// Items are left.
    #[default]
    #[n(0)]
    Running,
    /// Every item succeeded.
    #[n(1)]
    Done,
    /// At least one item failed.
    #[n(2)]
    Failed,
    /// An operator ended the job early.
    #[n(3)]
    Cancelled,
}

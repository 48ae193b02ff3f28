//! Jobs: long-running operations whose progress every node can report, and which the next leader resumes.

use minicbor::{Decode, Encode};

use super::AuditHead;
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};

/// Maximum number of jobs retained per organization, or for the cluster. An additional job evicts the
/// oldest finished one.
pub const JOBS_KEPT: usize = 50;
/// Maximum number of differences that a [`Comparison`] lists. Further ones are only counted.
pub const DIFFERENCES_KEPT: usize = 100;

/// A job, running or finished.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Job {
    /// The organization that owns the job; `None` for the cluster.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// Log index of the command that started the job.
    #[n(1)]
    pub index: u64,
    /// What the job does.
    #[n(2)]
    pub task: JobTask,
    /// Total number of items to process: dead letters, entries, snapshots or documents.
    #[n(3)]
    pub total: u64,
    /// The job's progress.
    #[n(4)]
    pub progress: JobProgress,
    /// Unix time in ms.
    #[n(5)]
    pub began_at: u64,
    /// The principal that requested the job.
    #[n(6)]
    pub began_by: String,
    /// Unix time in ms; `None` while the job runs.
    #[n(7)]
    pub finished_at: Option<u64>,
}

/// What a job does.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum JobTask {
    /// Redelivers dead letters.
    #[n(0)]
    Redrive {
        /// The sink that the dead letters belong to.
        #[n(0)]
        sink_id: SinkId,
        /// The sequences of the dead letters; cleared when the job finishes.
        #[n(1)]
        sequences: Vec<u64>,
    },
    /// Recomputes the owner's audit chain up to the head that the chain had when the job began.
    #[n(1)]
    Verify(#[n(0)] AuditHead),
    /// Instructs the members to save a snapshot to their backup directories.
    #[n(2)]
    Backup,
    /// Compares a sink's destination with the gateway's documents. Since version 8.
    #[n(3)]
    VerifySink {
        /// The sink whose destination is read.
        #[n(0)]
        sink_id: SinkId,
        /// Whether documents that differ are delivered again.
        #[n(1)]
        repair: bool,
    },
}

/// A job's progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct JobProgress {
    /// Whether the job is running, or how it finished.
    #[n(0)]
    pub state: JobState,
    /// Items that succeeded.
    #[n(1)]
    pub done: u64,
    /// Items that failed.
    #[n(2)]
    pub failed: u64,
    /// Human-readable result, or the first error.
    #[n(3)]
    pub message: Option<String>,
    /// The result of a [`JobTask::VerifySink`]. Since version 8.
    #[n(4)]
    pub comparison: Option<Comparison>,
}

/// The result of comparing a destination with the gateway, in documents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Comparison {
    /// Documents that were equal.
    #[n(0)]
    pub equal: u64,
    /// Documents that differed, including any that were then repaired.
    #[n(1)]
    pub different: u64,
    /// Documents that differed, and were equal after the repair.
    #[n(2)]
    pub repaired: u64,
    /// Documents that weren't compared because their latest event was still being delivered.
    #[n(3)]
    pub skipped: u64,
    /// The first [`DIFFERENCES_KEPT`] documents that differed.
    #[n(4)]
    pub differences: Vec<Difference>,
}

/// A document on which a destination and the gateway disagree.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Difference {
    /// The document's formation.
    #[n(0)]
    pub app_id: AppId,
    /// The document's key.
    #[n(1)]
    pub document: DocumentKey,
    /// How the destination differs.
    #[n(2)]
    pub kind: DifferenceKind,
}

/// How a destination's copy of a document differs from the gateway's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DifferenceKind {
    /// The destination lacks the document.
    #[n(0)]
    Missing,
    /// The destination has another version of the document.
    #[n(1)]
    Different,
    /// The destination has a document that the gateway doesn't have, or that is deleted.
    #[n(2)]
    Extra,
}

/// Whether a job is running, or how it finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum JobState {
    /// Items remain to be processed.
    #[default]
    #[n(0)]
    Running,
    /// Every item succeeded.
    #[n(1)]
    Done,
    /// At least one item failed.
    #[n(2)]
    Failed,
    /// An operator canceled the job.
    #[n(3)]
    Cancelled,
}

//! Long-running operations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The type of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    /// Redelivers dead letters.
    Redrive,
    /// Re-wraps all secrets under another key.
    Rewrap,
    /// Verifies an audit chain by recomputing its hashes.
    Verify,
    /// Saves a snapshot on the cluster's members.
    Backup,
}

/// Whether a job is running, or how it finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// The job is in progress.
    Running,
    /// The job succeeded.
    Done,
    /// The job finished with at least one failure.
    Failed,
    /// The job was canceled.
    Cancelled,
}

/// A job and its progress.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct JobView {
    /// The job's ID: its owner and the log index at which it started, such as `acme.8412`.
    pub job_id: String,
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub kind: JobKind,
    /// The organization that owns the job; null for cluster-level jobs.
    pub org_id: Option<String>,
    /// The sink whose dead letters are redriven; null for other kinds of job.
    pub sink_id: Option<String>,
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub state: JobState,
    /// The number of items to process: dead letters, secrets, audit entries or snapshots.
    pub total: u64,
    /// The number of items that succeeded, including dead letters that were discarded in the meantime.
    pub done: u64,
    /// The number of items that failed.
    pub failed: u64,
    /// Unix time in ms at which the job started.
    pub began_at: u64,
    /// The principal that requested the job; null for a re-wrap.
    pub began_by: Option<String>,
    /// Unix time in ms at which the job was recorded as finished; null until then.
    pub finished_at: Option<u64>,
    /// A human-readable description of the result or the first failure.
    pub message: Option<String>,
    /// Whether the job is running and its kind supports cancellation.
    pub cancellable: bool,
}

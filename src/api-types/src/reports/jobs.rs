//! Long-running operations.

use peat_gateway_state::record::{Comparison, Difference, DifferenceKind};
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
    /// Compares a sink's destination with the gateway's documents.
    VerifySink,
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
    /// The sink that is verified, or whose dead letters are redriven; null for other kinds of job.
    pub sink_id: Option<String>,
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub state: JobState,
    /// The number of items to process: dead letters, secrets, audit entries, snapshots or documents.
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
    /// What the verification of a sink found; absent for other kinds of job, and until there is a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comparison: Option<ComparisonView>,
}

/// The result of comparing a sink's destination with the gateway, in documents.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ComparisonView {
    /// The number of documents that were equal.
    pub equal: u64,
    /// The number of documents that differed, including any that were then repaired.
    pub different: u64,
    /// The number of documents that differed, and were equal after the repair.
    pub repaired: u64,
    /// The number of documents that weren't compared because their latest event was still being delivered.
    pub skipped: u64,
    /// The first 100 documents that differed. Empty for a caller without permission to read documents.
    pub differences: Vec<DifferenceView>,
}

impl From<Comparison> for ComparisonView {
    fn from(Comparison { equal, different, repaired, skipped, differences }: Comparison) -> Self {
        let differences = differences.into_iter().map(DifferenceView::from).collect();
        Self { equal, different, repaired, skipped, differences }
    }
}

/// A document on which a destination and the gateway disagree.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DifferenceView {
    /// The document's formation.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// How the destination differs.
    pub kind: DifferenceKindView,
}

impl From<Difference> for DifferenceView {
    fn from(Difference { app_id, document, kind }: Difference) -> Self {
        let kind = match kind {
            DifferenceKind::Missing => DifferenceKindView::Missing,
            DifferenceKind::Different => DifferenceKindView::Different,
            DifferenceKind::Extra => DifferenceKindView::Extra,
        };
        Self { app_id: app_id.as_str().to_owned(), document_id: document.as_str().to_owned(), kind }
    }
}

/// How a destination's copy of a document differs from the gateway's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKindView {
    /// The destination lacks the document.
    Missing,
    /// The destination has another version of the document.
    Different,
    /// The destination has a document that the gateway doesn't have, or that is deleted.
    Extra,
}

//! The steps that compaction and retention share: read a document in the background, and propose a rewrite of it.

use std::time::Duration;

use peat_gateway_host::causes::chain;
use peat_gateway_materialized::DecodeError;
use peat_gateway_state::command::{STAGED_BYTES_MAX, SavedForm};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::{self, DocumentContent};
use peat_gateway_state::record::Document;
use peat_gateway_state::{Command, Outcome, ReadError, Reader, Rejection, RejectionKind};

use super::Journal;
use super::pipeline::ITEM_BYTES_MAX;
use super::proposer::{Proposer, RestartRequired};

/// Maximum size of a saved form in a command. A trim can carry two.
const INLINE_BYTES_MAX: usize = ITEM_BYTES_MAX / 2;
/// Timeout for staging. A full disk rejects parts, and must not hold up the trims that free space.
const STAGING_TIMEOUT: Duration = Duration::from_secs(60);

/// The document that is being maintained.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Target {
    pub org: OrgId,
    pub app: AppId,
    pub document: DocumentKey,
}

impl Target {
    /// Returns the organization and the formation, as queries take them.
    pub(super) fn formation(&self) -> (&OrgId, &AppId) {
        (&self.org, &self.app)
    }

    /// Reads the head record.
    pub(super) fn record(&self, view: &dyn Reader) -> Result<Document, MaintenanceError> {
        query::document(view, &self.org, &self.app, &self.document)?.ok_or(MaintenanceError::Stale)
    }

    /// Reads what is needed to load the current state.
    pub(super) fn state(&self, view: &dyn Reader) -> Result<DocumentContent, MaintenanceError> {
        let content = query::document_state(view, &self.org, &self.app, &self.document)?;
        content.filter(|content| content.document.has_history()).ok_or(MaintenanceError::Stale)
    }
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why a document was left as it is. Every step is atomic, so it can be attempted again.
#[derive(Debug, thiserror::Error)]
pub(super) enum MaintenanceError {
    /// A concurrent write got there first, which is expected.
    #[error("the document or the retention setting changed in the meantime")]
    Stale,
    /// The cluster couldn't be read or written.
    #[error(transparent)]
    Interrupted(#[from] RestartRequired),
    /// Something is wrong with this document, and a retry will probably fail too.
    #[error(transparent)]
    Failed(Cause),
}

impl MaintenanceError {
    /// Returns a failure that is specific to the document.
    pub(super) fn failed(cause: impl Into<Cause>) -> Self {
        Self::Failed(cause.into())
    }

    /// Logs the error. `action` completes "failed to".
    pub(super) fn log(&self, Target { org, app, document }: &Target, action: &str) {
        let reason = chain(self);
        match self {
            Self::Stale => {
                tracing::debug!(%org, %app, %document, %reason, "failed to {action}")
            }
            _ => tracing::warn!(%org, %app, %document, %reason, "failed to {action}"),
        }
    }
}

impl From<ReadError> for MaintenanceError {
    fn from(error: ReadError) -> Self {
        Self::Interrupted(error.into())
    }
}

impl From<DecodeError> for MaintenanceError {
    fn from(error: DecodeError) -> Self {
        Self::failed(error)
    }
}

impl From<Rejection> for MaintenanceError {
    fn from(rejection: Rejection) -> Self {
        match rejection.kind {
            RejectionKind::Conflict | RejectionKind::NotFound => Self::Stale,
            _ => Self::failed(rejection.detail),
        }
    }
}

/// Runs `work` on a blocking thread, with a new view and a copy of `subject`.
pub(super) async fn read<J: Journal, S: Clone + Send + 'static, T: Send + 'static>(
    proposer: &Proposer<J>,
    subject: &S,
    work: impl FnOnce(&dyn Reader, &S) -> Result<T, MaintenanceError> + Send + 'static,
) -> Result<T, MaintenanceError> {
    let journal = proposer.journal.clone();
    let subject = subject.clone();
    let work = tokio::task::spawn_blocking(move || work(&*journal.view(), &subject));
    work.await.map_err(MaintenanceError::failed)?
}

/// Prepares bytes for a command, staging them if they are large.
pub(super) async fn saved_form<J: Journal>(
    proposer: &Proposer<J>,
    target: &Target,
    saved: Vec<u8>,
) -> Result<SavedForm, MaintenanceError> {
    if saved.len() > STAGED_BYTES_MAX {
        return Err(MaintenanceError::failed(format!(
            "the result has {} bytes, over the limit of {STAGED_BYTES_MAX}; keeping the document's changes",
            saved.len()
        )));
    }
    if saved.len() <= INLINE_BYTES_MAX {
        return Ok(SavedForm::Inline(saved));
    }
    let staging = proposer.stage(&target.app, &target.document, &saved);
    let Ok(staged) = tokio::time::timeout(STAGING_TIMEOUT, staging).await else {
        return Err(MaintenanceError::failed(
            "timed out staging the result; check for free disk space",
        ));
    };
    let (id, parts) = staged??;
    Ok(SavedForm::Staged { id, parts })
}

/// Proposes a command, and turns a rejection into an error.
pub(super) async fn propose<J: Journal>(
    proposer: &Proposer<J>,
    command: Command,
) -> Result<(), MaintenanceError> {
    match proposer.propose(&command).await? {
        Outcome::Rejected(rejection) => Err(rejection.into()),
        _ => Ok(()),
    }
}

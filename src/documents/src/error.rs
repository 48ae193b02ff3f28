//! Why a document could not be read.

use peat_gateway_state::ReadError;

/// Maximum number of changes that a request replays, which takes about ten seconds. A request for a later change
/// fails with `history_too_long`, unless it can start from the checkpoint.
pub(crate) const REPLAY_CHANGES_MAX: usize = 1 << 20;

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// A read of a document failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The document's history doesn't contain these comma-separated heads.
    #[error("there is no version of this document with the heads {0}")]
    UnknownVersion(String),
    /// The heads may be among this many changes, which retention has removed.
    #[error(
        "there is no version of this document with these heads in the retained history: the organization's \
         history retention has removed changes 1 to {0}; use the `heads` of a change that is still listed"
    )]
    TrimmedVersion(usize),
    /// The version is too far from the nearest checkpoint.
    #[error(
        "failed to read the document's history: the request would replay more than {REPLAY_CHANGES_MAX} \
         changes; request an earlier part, or set the organization's history retention to shorten the history"
    )]
    HistoryTooLong,
    /// The replicated state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The stored changes are inconsistent.
    #[error(transparent)]
    Internal(Cause),
}

impl Error {
    pub(crate) fn internal(cause: impl Into<Cause>) -> Self {
        Self::Internal(cause.into())
    }
}

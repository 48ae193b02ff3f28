//! The limits on a document's changes and history, and the errors of data that can't be applied.

use std::fmt::Display;

use peat_gateway_materialized::untrusted::ChunkError;
use peat_gateway_state::command::{NewEvent, STAGED_BYTES_MAX};
use thiserror::Error;

use super::event;

/// Maximum size of a change or saved form that can be journaled.
pub(crate) const EVENT_BYTES_MAX: usize = 16 << 20;
/// Maximum memory for an Automerge document's clocks. Released peat-mesh versions create a new actor for each update,
/// and so would reach it after 46,000 updates.
pub(super) const CLOCKS_BYTES_MAX: usize = 512 << 20;

/// Why a received change or snapshot can't be added to the document.
#[derive(Debug, Error)]
pub(crate) enum ApplyError {
    /// A change exceeds the journal's size limit.
    #[error("a change of {0} bytes exceeds the journal's limit of {EVENT_BYTES_MAX} bytes")]
    TooLarge(usize),
    /// The resulting event is too large for the journal. The replica now differs from the committed
    /// state and must be rebuilt.
    #[error("a {what} of {bytes} bytes, including its patches, is too large for the journal")]
    EventTooLarge {
        /// Names what is too large, such as `document`.
        what: &'static str,
        /// The event's size.
        bytes: usize,
    },
    /// Decoding the data would take too much memory.
    #[error(transparent)]
    DecodeLimit(ChunkError),
    /// Automerge rejected the data.
    #[error("failed to apply data from the device: {0}")]
    Invalid(String),
}

impl ApplyError {
    pub(super) fn invalid(error: impl Display) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<ChunkError> for ApplyError {
    fn from(error: ChunkError) -> Self {
        match error {
            ChunkError::TooLarge(_) => Self::DecodeLimit(error),
            _ => Self::invalid(error),
        }
    }
}

impl From<peat_gateway_materialized::ApplyError> for ApplyError {
    fn from(error: peat_gateway_materialized::ApplyError) -> Self {
        match error {
            peat_gateway_materialized::ApplyError::PatchesTooLarge(bytes) => {
                Self::EventTooLarge { what: "change", bytes }
            }
            peat_gateway_materialized::ApplyError::Invalid(reason) => Self::invalid(reason),
        }
    }
}

/// Rejects a history that would take too much memory in Automerge.
pub(super) fn check_clocks(changes: usize, actors: usize) -> Result<(), ApplyError> {
    if clocks_bytes(changes, actors) > CLOCKS_BYTES_MAX {
        return Err(ChunkError::TooLarge("too many actors for this number of changes").into());
    }
    Ok(())
}

/// Returns the memory used by a document's clocks. Automerge keeps four bytes per actor for every
/// sixteenth change.
pub(super) fn clocks_bytes(changes: usize, actors: usize) -> usize {
    (changes / 16).saturating_mul(actors).saturating_mul(4)
}

/// Rejects an event that is too large for the journal.
pub(crate) fn check_event_size(
    what: &'static str,
    event: NewEvent,
) -> Result<NewEvent, ApplyError> {
    let bytes = event::encoded_bytes(&event);
    if bytes > STAGED_BYTES_MAX {
        return Err(ApplyError::EventTooLarge { what, bytes });
    }
    Ok(event)
}

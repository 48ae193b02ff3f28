//! Commands for dead letters.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, SinkId};
use crate::record::{DeadLetterSelector, ResponseHeader};

/// Maximum number of entries in one report.
pub const REPORT_ENTRIES_MAX: usize = 256;

/// Records the outcome of events that a sink's destination rejected, and advances the sink's cursor past
/// the dead-lettered events.
///
/// An entry whose event is neither in the journal nor a dead letter is skipped, because the event has been
/// discarded. Rejected with `dead_letters_full` if the sink lacks capacity for all the new dead letters.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettleDeadLetters {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the sink.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink whose destination rejected or accepted the events.
    #[n(2)]
    pub sink_id: SinkId,
    /// The events to dead-letter, and the results of redriven dead letters.
    #[n(3)]
    pub report: DeadLetterReport,
}

/// Updates to a sink's dead letters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeadLetterReport {
    /// Events to dead-letter, ordered by sequence.
    #[n(0)]
    pub dead_lettered: Vec<RejectedEvent>,
    /// Dead letters that have been delivered.
    #[n(1)]
    pub delivered: Vec<u64>,
    /// Dead letters that the destination rejected again.
    #[n(2)]
    pub refused: Vec<RejectedEvent>,
}

impl DeadLetterReport {
    pub(super) fn has_response_headers(&self) -> bool {
        self.dead_lettered.iter().chain(&self.refused).any(|event| event.answer_headers.is_some())
    }
}

/// An event that a destination rejected, or that is blocked by a rejected event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RejectedEvent {
    /// The event's position in the organization's journal.
    #[n(0)]
    pub sequence: u64,
    /// Attempts since the last report; 0 if the event is only blocked by another.
    #[n(1)]
    pub attempts: u32,
    /// The destination's last response.
    #[n(2)]
    pub answer: String,
    /// The staged event, if it was produced by a content catch-up. Such events are not in the journal.
    #[n(3)]
    pub staged: Option<StagedDeadLetter>,
    /// The headers of the last response, for HTTP destinations. Requires cluster version 7.
    #[n(4)]
    pub answer_headers: Option<Vec<ResponseHeader>>,
}

/// A [`crate::record::JournalRow`] of one event, staged by [`super::StagePart`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagedDeadLetter {
    /// The event's formation.
    #[n(0)]
    pub app_id: AppId,
    /// The event's document.
    #[n(1)]
    pub document: DocumentKey,
    /// SHA-256 of the encoded row.
    #[n(2)]
    pub id: Hash32,
    /// How many parts were staged.
    #[n(3)]
    pub parts: u32,
}

/// Schedules rejected dead letters for redelivery. Rejected with: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RedriveDeadLetters {
    /// The organization that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose dead letters are delivered again.
    #[n(1)]
    pub sink_id: SinkId,
    /// Selects the dead letters.
    #[n(2)]
    pub choice: DeadLetterSelector,
}

/// Permanently discards dead letters. Rejected with: `not_found`, `invalid_reason`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DiscardDeadLetters {
    /// The organization that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose dead letters are discarded.
    #[n(1)]
    pub sink_id: SinkId,
    /// Selects the dead letters.
    #[n(2)]
    pub choice: DeadLetterSelector,
    /// The operator's reason, for the audit log.
    #[n(3)]
    pub reason: String,
}

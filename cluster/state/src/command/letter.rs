//! Commands on dead letters.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, SinkId};
use crate::record::LetterChoice;

/// Most entries of one report.
pub const REPORT_ENTRIES_MAX: usize = 256;

/// Says what became of events that a sink's destination refused, and moves its cursor past those that are set aside.
///
/// What names an event that is neither in the journal nor a dead letter is passed over: somebody discarded it. Refused:
/// `dead_letters_full`, where the sink has no room for all that is to be set aside.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettleLetters {
    /// Refused if stale.
    #[n(0)]
    pub fence: Fence,
    /// The organisation.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink.
    #[n(2)]
    pub sink_id: SinkId,
    /// What happened.
    #[n(3)]
    pub report: LetterReport,
}

/// What happened to events beside a sink's queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LetterReport {
    /// Events that leave the queue, by sequence.
    #[n(0)]
    pub set_aside: Vec<Refused>,
    /// Dead letters that the destination has now.
    #[n(1)]
    pub delivered: Vec<u64>,
    /// Dead letters that it refused again.
    #[n(2)]
    pub refused: Vec<Refused>,
}

/// An event that a destination refused, or that waits behind such a one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Refused {
    /// Its place in the organisation's journal.
    #[n(0)]
    pub sequence: u64,
    /// How often it was tried since it was reported last; 0 where it only waits.
    #[n(1)]
    pub attempts: u32,
    /// What the destination answered last.
    #[n(2)]
    pub answer: String,
    /// Where the event is, if the sink got it while catching up by content: the journal doesn't hold such events.
    #[n(3)]
    pub staged: Option<StagedLetter>,
}

/// A [`crate::record::JournalRow`] of one event, staged by [`super::StagePart`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagedLetter {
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

/// Has refused dead letters delivered again. Refused: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RedriveLetters {
    /// The organisation.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink.
    #[n(1)]
    pub sink_id: SinkId,
    /// Which of its dead letters.
    #[n(2)]
    pub choice: LetterChoice,
}

/// Gives dead letters up for good. Refused: `not_found`, `invalid_reason`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DiscardLetters {
    /// The organisation.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink.
    #[n(1)]
    pub sink_id: SinkId,
    /// Which of its dead letters.
    #[n(2)]
    pub choice: LetterChoice,
    /// Why; it stands in the audit log.
    #[n(3)]
    pub reason: String,
}

//! Commands on dead letters.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, SinkId};
use crate::record::{AnswerHeader, LetterChoice};

/// Most entries of one report.
pub const REPORT_ENTRIES_MAX: usize = 256;

/// Says what became of events that a sink's destination refused, and moves its cursor past the
/// events that are set aside.
///
/// What names an event that is neither in the journal nor a dead letter is passed over: somebody discarded it. Refused:
/// `dead_letters_full`, where the sink has no room for all that is to be set aside.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettleLetters {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation that owns the sink.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink whose destination refused or took the events.
    #[n(2)]
    pub sink_id: SinkId,
    /// The events to set aside, and the results of redriven letters.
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
    /// Dead letters that the destination refused again.
    #[n(2)]
    pub refused: Vec<Refused>,
}

impl LetterReport {
    pub(super) fn has_answer_headers(&self) -> bool {
        self.set_aside.iter().chain(&self.refused).any(|event| event.answer_headers.is_some())
    }

    /// Makes the report acceptable to a cluster below version 7.
    pub fn drop_answer_headers(&mut self) {
        for event in self.set_aside.iter_mut().chain(&mut self.refused) {
            event.answer_headers = None;
        }
    }
}

/// An event that a destination refused, or that waits behind such a one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Refused {
    /// The event's position in the organisation's journal.
    #[n(0)]
    pub sequence: u64,
    /// Attempts since the last report; 0 where the event only waits behind another.
    #[n(1)]
    pub attempts: u32,
    /// What the destination answered last.
    #[n(2)]
    pub answer: String,
    /// Where the event is, if the sink got it while catching up by content: the journal doesn't hold such events.
    #[n(3)]
    pub staged: Option<StagedLetter>,
    /// The headers of the last answer, where the destination speaks HTTP. Needs cluster version 7.
    #[n(4)]
    pub answer_headers: Option<Vec<AnswerHeader>>,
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
    /// The organisation that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose dead letters are delivered again.
    #[n(1)]
    pub sink_id: SinkId,
    /// Which of its dead letters.
    #[n(2)]
    pub choice: LetterChoice,
}

/// Gives dead letters up for good. Refused: `not_found`, `invalid_reason`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DiscardLetters {
    /// The organisation that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose dead letters are discarded.
    #[n(1)]
    pub sink_id: SinkId,
    /// Which of its dead letters.
    #[n(2)]
    pub choice: LetterChoice,
    /// The operator's reason, for the audit log.
    #[n(3)]
    pub reason: String,
}

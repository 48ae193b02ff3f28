//! The events that a sink has delivered without their readable content. Since version 11. (ADR 0033)

use minicbor::{Decode, Encode};

use crate::ids::{AppId, DocumentKey};

/// Maximum number of entries per sink. Beyond it, the two oldest become one range, which may include other documents.
const WITHHELD_MAX: usize = 32;

/// An event whose content was withheld or stayed encrypted, or a range with several such events.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WithheldContent {
    /// The formation of `document`.
    #[n(0)]
    pub app_id: AppId,
    /// The event's document; for a range, one of the documents.
    #[n(1)]
    pub document: DocumentKey,
    /// Why the document couldn't be decrypted; `None` if the redaction withheld encoded content.
    #[n(2)]
    pub decryption_error: Option<String>,
    /// The first sequence.
    #[n(3)]
    pub first: u64,
    /// The last sequence.
    #[n(4)]
    pub last: u64,
    /// Whether an operator has dismissed the warning.
    #[n(5)]
    pub is_accepted: bool,
    /// Whether a backfill is sending it again. The entry then ends with the backfills, unless it is reported again.
    #[n(6)]
    pub is_resending: bool,
}

impl WithheldContent {
    /// Describes one event.
    pub fn new(
        app_id: AppId,
        document: DocumentKey,
        sequence: u64,
        decryption_error: Option<String>,
    ) -> Self {
        Self {
            app_id,
            document,
            decryption_error,
            first: sequence,
            last: sequence,
            is_accepted: false,
            is_resending: false,
        }
    }

    /// Whether the entry is about one event.
    pub fn is_exact(&self) -> bool {
        self.first == self.last
    }

    /// Adds the entry to a bounded list, which keeps each document's newest event.
    pub fn add_to(mut self, list: &mut Vec<Self>) {
        let is_same = |known: &Self| {
            known.is_exact() && known.app_id == self.app_id && known.document == self.document
        };
        if let Some(at) = list.iter().position(is_same).filter(|_| self.is_exact()) {
            if list[at].last > self.last {
                return;
            }
            let known = list.remove(at);
            self.is_accepted = known.is_accepted && known.last == self.last;
        }
        list.push(self);
        if list.len() > WITHHELD_MAX {
            let next = list.remove(1);
            let oldest = &mut list[0];
            oldest.first = oldest.first.min(next.first);
            oldest.last = oldest.last.max(next.last);
            oldest.is_accepted &= next.is_accepted;
            oldest.is_resending &= next.is_resending;
        }
    }
}

//! Who may still receive the journaled content of a deleted formation.

use minicbor::{Decode, Encode};

use super::{DeletionReason, EventKind, Images, JournalEvent, Provenance};
use crate::hash::sha256;
use crate::ids::{AppId, SinkId};

/// The events that a deleted formation has left in the journal and in dead letters. Nobody can read them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeletedContent {
    /// The formation's ID.
    #[n(0)]
    pub app_id: AppId,
    /// The journal's last sequence at the deletion. Later events with the ID are deletions, or a successor's.
    #[n(1)]
    pub through: u64,
    /// The sinks that existed at the deletion, each with the sequence after which it was still owed the events.
    #[n(2)]
    pub owed: Vec<(SinkId, u64)>,
    /// Whether the documents were to be removed from the sinks, which are then owed only deletions.
    #[n(3)]
    pub is_removed: bool,
}

impl DeletedContent {
    /// Whether an event of a formation is one of these.
    pub fn covers(&self, app: &AppId, sequence: u64) -> bool {
        self.app_id == *app && sequence <= self.through
    }

    /// Whether a sink receives a covered event from the journal. It needs every deletion, or it would keep the document.
    pub fn reaches(&self, sink: &SinkId, sequence: u64, kind: EventKind) -> bool {
        self.owed_after(sink).is_some_and(|after| {
            kind == EventKind::Tombstone || (sequence > after && !self.is_removed)
        })
    }

    /// Whether a covered event that a sink does receive, also as a dead letter, must be without its content.
    pub fn is_blank_for(&self, sink: &SinkId, sequence: u64, kind: EventKind) -> bool {
        let is_repeated = self.owed_after(sink).is_none_or(|after| sequence <= after);
        self.is_removed || (kind == EventKind::Tombstone && is_repeated)
    }

    fn owed_after(&self, sink: &SinkId) -> Option<u64> {
        self.owed.iter().find(|(id, _)| id == sink).map(|(_, after)| *after)
    }

    /// Turns a document's event into its deletion, without content and with an ID of its own.
    pub fn blank(event: &mut JournalEvent) {
        event.actor = DeletionReason::FormationDeleted.actor();
        event.event_id = sha256([event.actor.as_bytes(), &event.event_id.0]);
        event.kind = EventKind::Tombstone;
        event.patches = b"[]".to_vec();
        event.provenance = Some(Provenance::default());
        event.wrapping = None;
        event.device_time = None;
        event.images = Some(Images::default());
    }
}

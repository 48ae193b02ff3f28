//! Rebuilds the images of events that were journaled without them, by replaying the journal. (ADR 0044)
//!
//! This serves a sink that starts before its organization recorded images. It works for a document if the journal still
//! has every event since the document's content was last known: at its creation, a snapshot, a deletion, or an event
//! with images. The result depends only on those events, so a redelivery has the same bytes.

mod patches;

use std::collections::HashMap;
use std::time::Duration;

use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ReadError;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{EventKind, Images, JournalEvent, Sink, SinkFilter, Splice};
use tokio::time::Instant;

use super::journal::Journal;
use super::lanes::DocumentId;

/// Maximum number of earlier events that are read to get to a sink's position. Delivery waits meanwhile.
const LEAD_IN_EVENTS_MAX: u64 = 250_000;
/// How long a replay is kept after the last event without images. A document that is too large for images has such an
/// event with each change, and each would otherwise repeat the lead-in.
const IDLE_TIME_MAX: Duration = Duration::from_secs(600);
/// Maximum total size of the documents that are tracked. Further documents count as unknown.
const DOCUMENT_BYTES_MAX: usize = 256 << 20;
/// A tracked document's approximate size in memory, besides its key and content.
const DOCUMENT_BYTES_FIXED: usize = 160;

/// The content of a sink's documents at one position in the journal.
pub(crate) struct Replay {
    /// The sink's filter without its kinds, because every event of a document counts.
    filter: SinkFilter,
    documents: HashMap<DocumentId, Known>,
    bytes: usize,
    needed_at: Instant,
}

/// A document as of one of its events.
struct Known {
    document_sequence: u64,
    /// Empty if the document is deleted.
    content: Vec<u8>,
    is_wrapped: bool,
}

impl Replay {
    /// Replays the journal up to and including sequence `through`. Blocks the calling thread.
    pub(crate) fn through<J: Journal>(
        journal: &J,
        sink: &Sink,
        through: u64,
    ) -> Result<Self, ReadError> {
        let filter = SinkFilter { kinds: None, ..sink.filter.clone() };
        let mut replay =
            Self { filter, documents: HashMap::new(), bytes: 0, needed_at: Instant::now() };
        let mut after = through.saturating_sub(LEAD_IN_EVENTS_MAX);
        while after < through {
            let events = journal.events(&sink.org_id, after)?;
            after = events.last().map_or(through, |last| last.sequence);
            for JournaledEvent { event, .. } in
                events.iter().take_while(|one| one.sequence <= through)
            {
                replay.advance(event);
            }
        }
        Ok(replay)
    }

    /// Whether no event has lacked images for a long time.
    pub(crate) fn is_idle(&self) -> bool {
        self.needed_at.elapsed() >= IDLE_TIME_MAX
    }

    /// Advances past the next event. Returns its images if it has none and they can be rebuilt.
    pub(crate) fn advance(&mut self, event: &JournalEvent) -> Option<Images> {
        if event.kind == EventKind::Presence
            || !self.filter.matches(&event.app_id, &event.document, event.kind)
        {
            return None;
        }
        if event.images.is_none() {
            self.needed_at = Instant::now();
        }
        let id = (event.app_id.clone(), event.document.clone());
        let size = |known: &Known| {
            DOCUMENT_BYTES_FIXED + event.document.as_str().len() + known.content.len()
        };
        let tracked = self.documents.remove(&id);
        self.bytes -= tracked.as_ref().map_or(0, size);
        let previous = match event.document_sequence {
            1 => Some(Known { document_sequence: 0, content: Vec::new(), is_wrapped: false }),
            next => tracked.filter(|known| known.document_sequence + 1 == next),
        };
        let next = after(event, previous.as_ref())?;
        let images = previous.filter(|_| event.images.is_none()).map(|previous| Images {
            after: if event.kind == EventKind::Change { next.content.clone() } else { Vec::new() },
            is_after_wrapped: next.is_wrapped,
            before: (!previous.content.is_empty())
                .then(|| Splice::between(&next.content, &previous.content)),
            is_before_wrapped: previous.is_wrapped,
        });
        if self.bytes + size(&next) <= DOCUMENT_BYTES_MAX {
            self.bytes += size(&next);
            self.documents.insert(id, next);
        }
        images
    }
}

/// Returns a document as of an event, or `None` if that is unknown.
fn after(event: &JournalEvent, previous: Option<&Known>) -> Option<Known> {
    // Before cluster version 8, events didn't mark wrappers, and their patches could round numbers.
    event.provenance.as_ref()?;
    let (content, is_wrapped) = match (event.kind, &event.images) {
        (EventKind::Presence, _) => return None,
        (EventKind::Tombstone, _) => (Vec::new(), false),
        (EventKind::Snapshot, _) => (event.patches.clone(), event.wrapping.is_some()),
        (EventKind::Change, Some(images)) => (images.after.clone(), images.is_after_wrapped),
        (EventKind::Change, None) => {
            let before = previous?.content.as_slice();
            let content =
                patches::apply(if before.is_empty() { b"{}" } else { before }, &event.patches)?;
            let is_wrapped =
                event.wrapping.is_some() && value_wrapper::unwrap_content(&content).is_some();
            (content, is_wrapped)
        }
    };
    Some(Known { document_sequence: event.document_sequence, content, is_wrapped })
}

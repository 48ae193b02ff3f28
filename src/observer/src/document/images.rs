//! Adds before and after images to a document's events, while a sink of its organization needs them. (ADR 0044)
//!
//! An event's `before` is copied from the previous event's `after`, so the two can't disagree. An event that would
//! become too large gets no images. It is still journaled, and such sinks catch up from a snapshot instead.

use peat_gateway_materialized::State;
use peat_gateway_state::command::{NewEvent, STAGED_BYTES_MAX};
use peat_gateway_state::record::{EventKind, Images, Splice};

use super::event;

/// Maximum total size of the after images of one message's changes. A long history of a large document would
/// otherwise exhaust memory, because each change has a copy of the document.
pub(crate) const MESSAGE_IMAGE_BYTES_MAX: usize = 128 << 20;

/// Tracks the content of one document from event to event.
#[derive(Default)]
pub(crate) enum ImageRecorder {
    /// No images are recorded, or the latest event didn't get any.
    #[default]
    Off,
    /// The document doesn't exist, or is deleted.
    Absent,
    /// The content after the latest event.
    Content { text: Vec<u8>, is_wrapped: bool },
}

impl ImageRecorder {
    /// Starts from a document's current content.
    pub(crate) fn of(document: &State) -> Self {
        let Images { after, is_after_wrapped, .. } = after(document);
        Self::Content { text: after, is_wrapped: is_after_wrapped }
    }

    /// Whether the next event gets images.
    pub(crate) fn is_on(&self) -> bool {
        !matches!(self, Self::Off)
    }

    /// Returns the memory that the recorder uses.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Content { text, .. } => text.len(),
            Self::Off | Self::Absent => 0,
        }
    }

    /// Gives an event that leaves a deleted document deleted its empty images.
    pub(crate) fn complete_deleted(&self, event: &mut NewEvent) {
        event.images = self.is_on().then(Images::default);
    }

    /// Completes the images of the document's next event. A change must already have its [`after`] image.
    pub(crate) fn complete(&mut self, event: &mut NewEvent) {
        let previous = std::mem::take(self);
        let given = event.images.take();
        let (mut images, next) = match (event.kind(), given) {
            _ if !previous.is_on() => return,
            (EventKind::Change, None) | (EventKind::Presence, _) => return,
            (EventKind::Change, Some(images)) => {
                let next = Self::Content {
                    text: images.after.clone(),
                    is_wrapped: images.is_after_wrapped,
                };
                (images, next)
            }
            (EventKind::Snapshot, _) => {
                let is_wrapped = event.wrapping.is_some();
                let images = Images { is_after_wrapped: is_wrapped, ..Images::default() };
                (images, Self::Content { text: event.patches.clone(), is_wrapped })
            }
            (EventKind::Tombstone, _) => (Images::default(), Self::Absent),
        };
        if let Self::Content { text, is_wrapped } = previous {
            let after = match &next {
                Self::Content { text, .. } => text.as_slice(),
                Self::Off | Self::Absent => &[],
            };
            images.before = Some(Splice::between(after, &text));
            images.is_before_wrapped = is_wrapped;
        }
        *self = next;
        if event::encoded_bytes(event) + images.bytes() <= STAGED_BYTES_MAX {
            event.images = Some(images);
        }
    }
}

/// Returns the after image of a change that resulted in `document`.
pub(crate) fn after(document: &State) -> Images {
    Images {
        after: document.content_text().into_bytes(),
        is_after_wrapped: document.value_text().is_some(),
        ..Images::default()
    }
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};
    use peat_gateway_state::record::Deletion;

    use super::*;
    use crate::document::replica::Replica;

    fn before(event: &NewEvent) -> Option<String> {
        let images = event.images.as_ref().unwrap();
        let before = images.before.as_ref()?.apply(&images.after).unwrap();
        Some(String::from_utf8(before).unwrap())
    }

    #[test]
    fn each_event_starts_from_the_previous_one() {
        let mut document = AutoCommit::new();
        for number in [1, 20] {
            document.put(ROOT, "n", number).unwrap();
            document.commit();
        }
        let mut replica = Replica::default();
        replica.record_images(true);
        let mut events = replica.apply_all(document.get_changes(&[])).0;
        events.push(NewEvent::of_deletion(
            event::tombstone_hash(b"gone"),
            &Deletion::by_tombstone(Default::default(), 0),
            None,
        ));
        events.iter_mut().for_each(|event| replica.images.complete(event));
        let all: Vec<_> = events.iter().map(before).collect();
        assert_eq!(all, [None, Some(r#"{"n":1}"#.to_owned()), Some(r#"{"n":20}"#.to_owned())]);
    }

    #[test]
    fn event_that_would_exceed_the_limit_gets_no_images() {
        let text = vec![b'0'; STAGED_BYTES_MAX];
        let mut recorder = ImageRecorder::Content { text, is_wrapped: false };
        let mut event = NewEvent::of_deletion(
            event::tombstone_hash(b"gone"),
            &Deletion::by_tombstone(Default::default(), 0),
            None,
        );
        recorder.complete(&mut event);
        assert_eq!(event.images, None);
        assert!(matches!(recorder, ImageRecorder::Absent));
    }
}

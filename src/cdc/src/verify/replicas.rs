//! Reads a destination into one small record per document.

use std::collections::HashMap;

use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{Document, EventKind};
use tokio::sync::mpsc;

use super::{DocumentId, Error};
use crate::redaction::Node;
use crate::sinks::{
    AUDIT_KIND, DOCUMENT_GAP_MAX, Destination, Location, PRESENCE_KIND, Stored, StoredContent,
    TEST_KIND,
};

/// Number of items that the destination reads ahead of hashing before it waits. They are taken together, because waking
/// the reader costs more than hashing an item.
const ITEMS_AHEAD: usize = 64;

/// The SHA-256 of a document's canonical JSON.
pub(super) type Digest = [u8; 32];

/// What a destination holds of one document.
#[derive(Debug, PartialEq)]
pub(super) struct Replica {
    pub(super) state: State,
    /// Set if the destination stores locations.
    pub(super) location: Option<Location>,
    /// The newest event that contributed to `state`, if the destination is a log.
    newest: Option<EventPosition>,
    /// Inclusive ranges of the document sequences that a log lacks.
    holes: Vec<(u64, u64)>,
}

/// The state that a consumer of the destination arrives at.
#[derive(Debug, PartialEq)]
pub(super) enum State {
    Content(Digest),
    /// Patches, which are compared by position.
    Changes,
    Deleted,
    Corrupt,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct EventPosition {
    sequence: u64,
    document_sequence: u64,
    timestamp_ms: u64,
    /// Whether the event makes up for all earlier ones, as a snapshot or a tombstone does.
    is_reset: bool,
}

/// Reads the documents of these formations for which `is_wanted` returns `true`.
pub(super) async fn read(
    destination: &dyn Destination,
    formations: &[AppId],
    is_wanted: impl Fn(&DocumentId) -> bool + Send + 'static,
) -> Result<HashMap<DocumentId, Replica>, Error> {
    let (found, mut items) = mpsc::channel(ITEMS_AHEAD);
    let reading = destination.read_back(formations, found).ok_or(Error::WriteOnly)?;
    let hashing = tokio::task::spawn_blocking(move || {
        let mut replicas = HashMap::new();
        let mut taken = Vec::new();
        while items.blocking_recv_many(&mut taken, ITEMS_AHEAD) > 0 {
            for Stored { app, document, content } in taken.drain(..) {
                let id = (app, document);
                if is_wanted(&id)
                    && let Some(next) = Replica::of(&content)
                {
                    let earlier = replicas.remove(&id);
                    replicas.insert(id, next.after(earlier));
                }
            }
        }
        replicas
    });
    reading.await.map_err(Error::ReadBack)?;
    Ok(hashing.await?)
}

/// Returns the digest of JSON text, or `None` if the text is invalid.
pub(super) fn digest(json: &[u8]) -> Option<Digest> {
    Node::parse(json).as_ref().map(digest_of)
}

fn digest_of(value: &Node<'_>) -> Digest {
    sha256::digest(value.canonical())
}

impl Replica {
    /// Whether a log lacks events between others of the document.
    pub(super) fn has_holes(&self) -> bool {
        !self.holes.is_empty()
    }

    /// Whether the destination has patches, and the last is the document's latest event.
    pub(super) fn has_latest_change(&self, head: &Document) -> bool {
        self.state == State::Changes
            && self.newest.is_some_and(|newest| {
                head.sequence == Some(newest.sequence)
                    && head.document_sequence == newest.document_sequence
            })
    }

    /// Returns `None` for an event that doesn't describe a document.
    fn of(content: &StoredContent) -> Option<Self> {
        let state = match content {
            StoredContent::Deleted => State::Deleted,
            StoredContent::Inconsistent => State::Corrupt,
            StoredContent::Document(json) | StoredContent::Located(json, _) => {
                digest(json.as_bytes()).map_or(State::Corrupt, State::Content)
            }
            StoredContent::Event(body) => {
                let event = Node::parse(body);
                let kind = event.as_ref().and_then(|event| event.get("kind")?.string());
                if kind
                    .as_deref()
                    .is_some_and(|kind| [TEST_KIND, AUDIT_KIND, PRESENCE_KIND].contains(&kind))
                {
                    return None;
                }
                match event.zip(kind).and_then(|(event, kind)| Self::of_event(&event, &kind)) {
                    Some(replica) => return Some(replica),
                    None => State::Corrupt,
                }
            }
        };
        let location = match content {
            StoredContent::Located(_, location) => Some(*location),
            _ => None,
        };
        Some(Self { state, location, newest: None, holes: Vec::new() })
    }

    fn of_event(event: &Node<'_>, kind: &str) -> Option<Self> {
        let number = |key: &str| event.get(key)?.text.parse::<u64>().ok();
        let newest = EventPosition {
            sequence: number("sequence")?,
            document_sequence: number("document_sequence")?,
            timestamp_ms: number("timestamp_ms")?,
            is_reset: [EventKind::Snapshot.word(), EventKind::Tombstone.word()].contains(&kind),
        };
        let state = match event.get("after") {
            _ if kind == EventKind::Tombstone.word() => State::Deleted,
            Some(after) if after.is_null() => State::Deleted,
            Some(after) => State::Content(digest_of(after)),
            None if kind == EventKind::Snapshot.word() => {
                State::Content(digest_of(event.get("patches")?))
            }
            None => State::Changes,
        };
        Some(Self { state, location: None, newest: Some(newest), holes: Vec::new() })
    }

    /// Combines this item with what the destination had before it.
    ///
    /// Events before a log's first one don't count as holes, because retention and compaction remove them.
    fn after(self, earlier: Option<Self>) -> Self {
        let Some(new) = self.newest.filter(|new| !new.is_reset) else { return self };
        let Some(mut earlier) = earlier else { return self };
        let Some(old) = earlier.newest else { return self };
        let position = new.document_sequence;
        if position > old.document_sequence {
            let mut holes = earlier.holes;
            let step = position - old.document_sequence;
            // Patches after a restore may not fit what a consumer has, whereas whole documents always do.
            let is_restore = step > DOCUMENT_GAP_MAX && self.state != State::Changes;
            if step > 1 && !is_restore {
                holes.push((old.document_sequence + 1, position - 1));
            }
            return Self { holes, ..self };
        }
        // A later event with a lower position belongs to a new history, such as that of a recreated cluster.
        if new.timestamp_ms > old.timestamp_ms {
            return self;
        }
        // This is a duplicate, or a redriven dead letter that fills a hole.
        let holes = &mut earlier.holes;
        if let Some(at) = holes.iter().position(|hole| (hole.0..=hole.1).contains(&position)) {
            let (first, last) = holes.swap_remove(at);
            let rest = [(first, position - 1), (position + 1, last)];
            holes.extend(rest.into_iter().filter(|(first, last)| first <= last));
        }
        // A consumer skips a patch that it already has, but keeps the last document that it reads.
        if self.state == State::Changes { earlier } else { Self { state: self.state, ..earlier } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads events, each with its kind and position. `payload` is the field that has the position as its content.
    fn log(payload: &str, events: &[(&str, u64)]) -> Replica {
        let replicas = events.iter().filter_map(|(kind, at)| {
            let body = format!(
                r#"{{"kind":"{kind}","sequence":{at},"document_sequence":{at},"timestamp_ms":{at},"{payload}":{at}}}"#
            );
            Replica::of(&StoredContent::Event(body.into()))
        });
        replicas.fold(None, |earlier, next| Some(next.after(earlier))).unwrap()
    }

    #[test]
    fn holes_are_found_until_they_are_filled_or_a_snapshot_follows() {
        let change = |at| ("change", at);
        for payload in ["patches", "after"] {
            let holes = |events: &[(&str, u64)]| log(payload, events).holes;
            assert_eq!(holes(&[change(3), change(4), change(3), ("test", 0), change(5)]), []);
            assert_eq!(holes(&[change(1), change(5), change(3)]), [(2, 2), (4, 4)]);
            assert_eq!(holes(&[change(1), change(3), change(2)]), []);
            assert_eq!(holes(&[("snapshot", 1), change(3)]), [(2, 2)]);
            assert_eq!(holes(&[change(1), change(3), ("snapshot", 3), change(4)]), []);
        }
        let state = |payload, events: &[(&str, u64)]| log(payload, events).state;
        assert_eq!(state("patches", &[change(1), change(2), change(1)]), State::Changes);
        assert_eq!(state("patches", &[change(1), ("tombstone", 2), change(1)]), State::Deleted);
        assert_eq!(state("after", &[change(2), change(1)]), State::Content(digest(b"1").unwrap()));
        let restored = [change(1), change(1 << 50)];
        assert!(log("patches", &restored).has_holes() && !log("after", &restored).has_holes());
    }

    #[test]
    fn digests_ignore_formatting_but_not_digits() {
        assert_eq!(digest(br#"{"b":1e2,"a":1.10}"#), digest(br#"{"a": 1.1, "b": 100}"#));
        assert_ne!(
            digest(b"[123456789012345678901234567890]"),
            digest(b"[123456789012345678901234567891]")
        );
    }
}

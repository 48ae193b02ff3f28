//! Reads a destination into one small record per document.

use std::collections::BTreeMap;

use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{Document, EventKind};
use tokio::sync::mpsc;

use super::{DocumentId, Error};
use crate::redaction::Node;
use crate::sinks::{AUDIT_KIND, Destination, PRESENCE_KIND, Stored, StoredContent, TEST_KIND};

/// Number of items that the destination reads ahead of hashing before it waits.
const ITEMS_AHEAD: usize = 32;

/// The SHA-256 of a document's canonical JSON.
pub(super) type Digest = [u8; 32];

/// What a destination holds of one document.
#[derive(Debug, PartialEq)]
pub(super) struct Replica {
    pub(super) state: State,
    /// The newest event that contributed to `state`, if the destination is a log.
    newest: Option<EventPosition>,
}

/// The state that a consumer of the destination arrives at.
#[derive(Debug, PartialEq)]
pub(super) enum State {
    Content(Digest),
    /// Patches, which are compared by position. `holes` are inclusive ranges of missing document sequences.
    Changes {
        holes: Vec<(u64, u64)>,
    },
    Deleted,
    Corrupt,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct EventPosition {
    sequence: u64,
    document_sequence: u64,
    timestamp_ms: u64,
}

/// Reads the documents of these formations for which `is_wanted` returns `true`.
pub(super) async fn read(
    destination: &dyn Destination,
    formations: &[AppId],
    is_wanted: impl Fn(&DocumentId) -> bool + Send + 'static,
) -> Result<BTreeMap<DocumentId, Replica>, Error> {
    let (found, mut items) = mpsc::channel(ITEMS_AHEAD);
    let reading = destination.read_back(formations, found).ok_or(Error::WriteOnly)?;
    let hashing = tokio::task::spawn_blocking(move || {
        let mut replicas = BTreeMap::new();
        while let Some(Stored { app, document, content }) = items.blocking_recv() {
            let id = (app, document);
            if is_wanted(&id)
                && let Some(next) = Replica::of(&content)
            {
                let earlier = replicas.remove(&id);
                replicas.insert(id, next.after(earlier));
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
    /// Whether the destination has the document's latest event, and no holes before it.
    pub(super) fn has_all_changes(&self, head: &Document) -> bool {
        matches!(&self.state, State::Changes { holes } if holes.is_empty())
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
            StoredContent::Document(json) => {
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
        Some(Self { state, newest: None })
    }

    fn of_event(event: &Node<'_>, kind: &str) -> Option<Self> {
        let number = |key: &str| event.get(key)?.text.parse::<u64>().ok();
        let newest = EventPosition {
            sequence: number("sequence")?,
            document_sequence: number("document_sequence")?,
            timestamp_ms: number("timestamp_ms")?,
        };
        let state = match event.get("after") {
            _ if kind == EventKind::Tombstone.word() => State::Deleted,
            Some(after) if after.is_null() => State::Deleted,
            Some(after) => State::Content(digest_of(after)),
            None if kind == EventKind::Snapshot.word() => {
                State::Content(digest_of(event.get("patches")?))
            }
            None => State::Changes { holes: Vec::new() },
        };
        Some(Self { state, newest: Some(newest) })
    }

    /// Combines this item with what the destination had before it. Only patches depend on earlier items.
    ///
    /// Events before a log's first one don't count as holes, because retention removes them.
    fn after(self, earlier: Option<Self>) -> Self {
        let State::Changes { .. } = self.state else { return self };
        let Some(new) = self.newest else { return self };
        let Some(mut earlier) = earlier else { return self };
        let Some(old) = earlier.newest else { return self };
        let position = new.document_sequence;
        if position > old.document_sequence {
            let mut holes = match earlier.state {
                State::Changes { holes } => holes,
                _ => Vec::new(),
            };
            if position - old.document_sequence > 1 {
                holes.push((old.document_sequence + 1, position - 1));
            }
            return Self { state: State::Changes { holes }, ..self };
        }
        // A later event with a lower position belongs to a new history, such as that of a recreated cluster.
        if new.timestamp_ms > old.timestamp_ms {
            return self;
        }
        // This is a duplicate, or a redriven dead letter that fills a hole.
        if let State::Changes { holes } = &mut earlier.state
            && let Some(at) = holes.iter().position(|hole| (hole.0..=hole.1).contains(&position))
        {
            let (first, last) = holes.swap_remove(at);
            let rest = [(first, position - 1), (position + 1, last)];
            holes.extend(rest.into_iter().filter(|(first, last)| first <= last));
        }
        earlier
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(events: &[(&str, u64)]) -> Option<State> {
        let replicas = events.iter().filter_map(|(kind, at)| {
            let body = format!(
                r#"{{"kind":"{kind}","sequence":{at},"document_sequence":{at},"timestamp_ms":{at},"patches":{{}}}}"#
            );
            Replica::of(&StoredContent::Event(body.into()))
        });
        replicas.fold(None, |earlier, next| Some(next.after(earlier))).map(|last| last.state)
    }

    #[test]
    fn holes_are_found_until_they_are_filled_or_a_snapshot_follows() {
        let holes = |holes: &[(u64, u64)]| Some(State::Changes { holes: holes.to_vec() });
        let change = |at| ("change", at);
        assert_eq!(log(&[change(3), change(4), change(3), ("test", 0), change(5)]), holes(&[]));
        assert_eq!(log(&[change(1), change(5), change(3)]), holes(&[(2, 2), (4, 4)]));
        assert_eq!(log(&[change(1), change(3), change(2)]), holes(&[]));
        assert_eq!(log(&[("snapshot", 1), change(3)]), holes(&[(2, 2)]));
        assert_eq!(log(&[change(1), change(3), ("snapshot", 3), change(4)]), holes(&[]));
        assert_eq!(log(&[change(1), ("tombstone", 2), change(1)]), Some(State::Deleted));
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

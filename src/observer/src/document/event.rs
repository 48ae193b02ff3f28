//! Builds journal events from observed changes, snapshots and tombstones.

use std::collections::BTreeSet;

use automerge::{Change, ChangeHash};
use peat_gateway_cdc::unwrap::wrapping_of;
use peat_gateway_crypto::sha256;
use peat_gateway_materialized::{State, untrusted as chunks};
use peat_gateway_mesh::{json, patches, value_wrapper};
use peat_gateway_state::codec;
use peat_gateway_state::command::{EventBody, NewEvent};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{Divergence, Images, Wrapping};

/// An event's overhead in a command, besides its bytes and patches: hashes, actor and framing.
const EVENT_BYTES_FIXED: usize = 192;
/// The size of a reported time in a command, besides its field's name.
const TIME_BYTES_FIXED: usize = 16;

/// How a document stores its content.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Storage {
    /// The document has no fields.
    Empty,
    /// Each field is an Automerge value.
    Fields,
    /// The content is JSON text in the field with this name.
    Text(&'static str),
}

impl Storage {
    const PEAT_NODE: Self = Self::Text(value_wrapper::KEY);
    const PEAT_PROTOCOL: Self = Self::Text(json::WRAPPING_KEY);

    pub(crate) fn of(document: &State) -> Self {
        match document.stored_in() {
            Some(field) => Self::Text(field),
            None if document.is_empty() => Self::Empty,
            None => Self::Fields,
        }
    }
}

/// Returns the event of one Automerge change. `document` is the state after the change, and `before`
/// describes the state before it. The event lists only the dependencies for which `is_indexed` holds.
pub(crate) fn of_change(
    before: Storage,
    document: &State,
    change: &Change,
    mut patches: String,
    is_indexed: impl Fn(&ChangeHash) -> bool,
) -> NewEvent {
    let after = Storage::of(document);
    if before == Storage::PEAT_PROTOCOL && after != before {
        patches = patches::replacing(&document.content_text(), None, &patches);
    }
    let wrapping = match (before, after) {
        (Storage::Empty | Storage::PEAT_NODE, Storage::PEAT_NODE) => Some(Wrapping::Wrapped),
        (Storage::PEAT_NODE, _) | (_, Storage::PEAT_NODE) => {
            let content = document.unwrapped_text();
            let field = document.stored_in();
            Some(Wrapping::Changed(patches::replacing(&content, field, &patches).into_bytes()))
        }
        _ => None,
    };
    let deps = change.deps().iter().filter(|dep| is_indexed(dep));
    NewEvent {
        change_hash: Hash32(change.hash().0),
        actor: change.actor_id().to_hex_string(),
        patches: patches.into_bytes(),
        wrapping,
        images: None,
        body: EventBody::Change {
            deps: deps.map(|dep| Hash32(dep.0)).collect(),
            bytes: change.raw_bytes().to_vec(),
        },
        too_deep: None,
        reported_time: None,
    }
}

/// Returns a snapshot event. `hashes` lists all of its changes.
pub(crate) fn of_snapshot(
    document: &State,
    hash: Hash32,
    hashes: Vec<ChangeHash>,
    saved: Vec<u8>,
) -> NewEvent {
    let hashes = hashes.iter().map(|hash| Hash32(hash.0)).collect();
    of_state(document, hash, EventBody::Snapshot { heads: heads(document), hashes, saved })
}

/// Returns the event of a whole document that consists of the committed changes and `added`.
pub(crate) fn of_extension(
    document: &State,
    hash: Hash32,
    added: &[Change],
    is_indexed: impl Fn(&ChangeHash) -> bool,
) -> NewEvent {
    let hashes: BTreeSet<ChangeHash> = added.iter().map(Change::hash).collect();
    let deps = added.iter().flat_map(Change::deps).copied();
    let deps = deps.filter(|dep| !hashes.contains(dep) && is_indexed(dep)).collect();
    let all = |hashes: BTreeSet<ChangeHash>| hashes.iter().map(|hash| Hash32(hash.0)).collect();
    let body = EventBody::Extension {
        heads: heads(document),
        deps: all(deps),
        hashes: all(hashes),
        changes: chunks::concatenated(added),
    };
    of_state(document, hash, body)
}

fn of_state(document: &State, hash: Hash32, body: EventBody) -> NewEvent {
    NewEvent {
        change_hash: hash,
        actor: String::new(),
        patches: document.content_text().into_bytes(),
        body,
        wrapping: wrapping_of(document),
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

fn heads(document: &State) -> Vec<Hash32> {
    document.heads().iter().map(|head| Hash32(head.0)).collect()
}

/// Returns the event that records which device holds which version. `content` is the content of the current
/// version, `document`.
pub(crate) fn of_versions(
    document: &State,
    content: String,
    hashes: Vec<Hash32>,
    divergence: Divergence,
    summary: String,
) -> NewEvent {
    NewEvent {
        change_hash: unique_hash(),
        actor: String::new(),
        patches: content.into_bytes(),
        body: EventBody::Versions { hashes, divergence, summary },
        wrapping: wrapping_of(document),
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

/// Returns the change hash for a snapshot's event: the SHA-256 of the sorted heads.
pub(crate) fn snapshot_hash(heads: &[ChangeHash]) -> Hash32 {
    let mut sorted = heads.to_vec();
    sorted.sort_unstable();
    let mut hasher = sha256::Hasher::new();
    for head in sorted {
        hasher.update(head.0);
    }
    Hash32(hasher.finish())
}

/// Returns the change hash for the snapshot of a version. `may_repeat` is set if it may already have had an event.
pub(crate) fn version_hash(heads: &[ChangeHash], may_repeat: bool) -> Hash32 {
    if may_repeat { unique_hash() } else { snapshot_hash(heads) }
}

/// Returns a unique change hash, for an event whose heads may match an earlier event's, such as a revert to
/// an earlier version. `apply` and consumers would drop an event with a duplicate ID.
pub(crate) fn unique_hash() -> Hash32 {
    Hash32(sha256::digest(ulid::Ulid::generate().to_bytes()))
}

/// Returns hashes as the state stores them.
pub(crate) fn sorted(hashes: &[ChangeHash]) -> Vec<Hash32> {
    let mut sorted: Vec<Hash32> = hashes.iter().map(|hash| Hash32(hash.0)).collect();
    sorted.sort_unstable();
    sorted
}

/// Returns the change hash for a tombstone's event: the SHA-256 of the payload.
pub(crate) fn tombstone_hash(payload: &[u8]) -> Hash32 {
    Hash32(sha256::digest(payload))
}

/// Returns an upper estimate of an event's size in a command.
pub(crate) fn encoded_bytes(event: &NewEvent) -> usize {
    let body = match &event.body {
        EventBody::Change { deps, bytes } => deps.len() * 40 + bytes.len(),
        EventBody::Snapshot { heads, hashes, saved } => {
            (heads.len() + hashes.len()) * 40 + saved.len()
        }
        EventBody::Extension { heads, deps, hashes, changes } => {
            (heads.len() + deps.len() + hashes.len()) * 40 + changes.len()
        }
        EventBody::Versions { hashes, divergence, summary } => {
            hashes.len() * 40 + codec::encode(divergence).len() + summary.len()
        }
        EventBody::Tombstone => 0,
    };
    let unwrapped = match &event.wrapping {
        Some(Wrapping::Changed(patches)) => patches.len(),
        Some(Wrapping::Wrapped) | None => 0,
    };
    let images = event.images.as_ref().map_or(0, Images::bytes);
    let time = event.reported_time.as_ref().map_or(0, |time| time.field.len() + TIME_BYTES_FIXED);
    EVENT_BYTES_FIXED + event.actor.len() + event.patches.len() + unwrapped + images + time + body
}

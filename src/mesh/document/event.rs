//! Builds journal events from observed changes, snapshots and tombstones.

use std::collections::BTreeSet;

use automerge::{Automerge, Change, ChangeHash, Patch};
use peat_gateway_mesh::{json, patches};
use peat_gateway_state::codec;
use peat_gateway_state::command::{EventBody, NewEvent};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::Divergence;
use sha2::{Digest, Sha256};

/// An event's overhead in a command, besides its bytes and patches: hashes, actor and framing.
const EVENT_BYTES_FIXED: usize = 160;

/// Returns the event of one Automerge change; `document` is the state after the change.
pub(in crate::mesh) fn of_change(
    document: &Automerge,
    change: &Change,
    patches: &[Patch],
) -> NewEvent {
    NewEvent {
        change_hash: Hash32(change.hash().0),
        actor: change.actor_id().to_hex_string(),
        patches: patches::of_change(document, change, patches).into_bytes(),
        body: EventBody::Change {
            deps: change.deps().iter().map(|dep| Hash32(dep.0)).collect(),
            bytes: change.raw_bytes().to_vec(),
        },
    }
}

/// Returns the event of a whole document; `hashes` names the changes that the cluster may not know
/// yet.
pub(in crate::mesh) fn of_snapshot(
    document: &Automerge,
    hash: Hash32,
    hashes: Vec<ChangeHash>,
    saved: Vec<u8>,
) -> NewEvent {
    let hashes = hashes.iter().map(|hash| Hash32(hash.0)).collect();
    of_state(document, hash, EventBody::Snapshot { heads: heads(document), hashes, saved })
}

/// Returns the event of a whole document that consists of the committed changes and `added`.
pub(in crate::mesh) fn of_extension(
    document: &Automerge,
    hash: Hash32,
    added: &[Change],
) -> NewEvent {
    let hashes: BTreeSet<ChangeHash> = added.iter().map(Change::hash).collect();
    let deps: BTreeSet<ChangeHash> =
        added.iter().flat_map(Change::deps).filter(|dep| !hashes.contains(dep)).copied().collect();
    let all = |hashes: BTreeSet<ChangeHash>| hashes.iter().map(|hash| Hash32(hash.0)).collect();
    let body = EventBody::Extension {
        heads: heads(document),
        deps: all(deps),
        hashes: all(hashes),
        changes: added.iter().flat_map(|change| change.raw_bytes()).copied().collect(),
    };
    of_state(document, hash, body)
}

fn of_state(document: &Automerge, hash: Hash32, body: EventBody) -> NewEvent {
    NewEvent {
        change_hash: hash,
        actor: String::new(),
        patches: json::content_text(document).into_bytes(),
        body,
    }
}

fn heads(document: &Automerge) -> Vec<Hash32> {
    document.get_heads().iter().map(|head| Hash32(head.0)).collect()
}

/// Returns the event that records who holds which version; `content` is that of the current version.
pub(in crate::mesh) fn of_versions(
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
    }
}

/// Returns the event of a deletion; `payload` is the tombstone as received.
pub(in crate::mesh) fn of_tombstone(payload: &[u8], deleted_by: String) -> NewEvent {
    NewEvent {
        change_hash: tombstone_hash(payload),
        actor: deleted_by,
        patches: b"[]".to_vec(),
        body: EventBody::Tombstone,
    }
}

/// Returns the change hash for a snapshot's event: the SHA-256 of the sorted heads.
pub(in crate::mesh) fn snapshot_hash(heads: &[ChangeHash]) -> Hash32 {
    let mut sorted = heads.to_vec();
    sorted.sort_unstable();
    let mut hasher = Sha256::new();
    for head in sorted {
        hasher.update(head.0);
    }
    Hash32(hasher.finalize().into())
}

/// Returns the change hash for an event whose heads may have had an event before, such as a return
/// to an earlier version. `apply` and consumers would drop an event whose id they have seen.
pub(in crate::mesh) fn unique_hash() -> Hash32 {
    Hash32(Sha256::digest(ulid::Ulid::generate().to_bytes()).into())
}

/// Returns hashes as the state stores them.
pub(in crate::mesh) fn sorted(hashes: &[ChangeHash]) -> Vec<Hash32> {
    let mut sorted: Vec<Hash32> = hashes.iter().map(|hash| Hash32(hash.0)).collect();
    sorted.sort_unstable();
    sorted
}

/// Returns the change hash for a tombstone's event: the SHA-256 of the payload.
pub(in crate::mesh) fn tombstone_hash(payload: &[u8]) -> Hash32 {
    Hash32(Sha256::digest(payload).into())
}

/// Returns an upper estimate of an event's size in a command.
pub(in crate::mesh) fn encoded_bytes(event: &NewEvent) -> usize {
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
    EVENT_BYTES_FIXED + event.actor.len() + event.patches.len() + body
}

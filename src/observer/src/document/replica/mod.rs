//! A formation's in-memory copy of one document, with both committed and pending changes.

mod histories;

use std::collections::{HashMap, HashSet, VecDeque};

use automerge::sync::{BloomFilter, Have};
use automerge::{Automerge, Change, ChangeHash, PatchLog};
use peat_gateway_state::command::{NewEvent, STAGED_BYTES_MAX};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::Divergence;
use thiserror::Error;

use super::chunks::{self, ChunkError, patches};
use super::event;
use super::images::{self, ImageRecorder, MESSAGE_IMAGE_BYTES_MAX};
use super::stored::StoredDocument;

/// A replica's fixed memory overhead, as measured with thousands of small documents.
const REPLICA_BYTES_FIXED: usize = 24 << 10;
/// Approximate bytes of memory per stored byte, for columns, indexes and hashes.
const MEMORY_PER_STORED_BYTE: usize = 4;
/// Approximate memory for a change's entries in the change graph and the hash tables. A stored base has almost no
/// bytes per change, because it has no hashes.
const MEMORY_PER_CHANGE_BYTES: usize = 256;
/// Approximate memory for a hash in a set.
const MEMORY_PER_HASH_BYTES: usize = 56;
/// Maximum size of a change or saved form that can be journaled.
pub(crate) const EVENT_BYTES_MAX: usize = 16 << 20;
/// Maximum total size of the patches of one message's changes. The remaining changes are skipped.
const MESSAGE_PATCHES_BYTES_MAX: usize = 128 << 20;
/// Maximum memory for a document's clocks. A change that would exceed it is rejected. Released peat-mesh
/// versions create a new actor for each update, and so reach the limit after 46,000 updates.
const CLOCKS_BYTES_MAX: usize = 512 << 20;

/// Why a received change or snapshot can't be added to the document.
#[derive(Debug, Error)]
pub(crate) enum ApplyError {
    /// A change exceeds the journal's size limit.
    #[error("a change of {0} bytes exceeds the journal's limit of {EVENT_BYTES_MAX} bytes")]
    TooLarge(usize),
    /// The resulting event is too large for the journal. The replica now differs from the committed
    /// state and must be rebuilt.
    #[error("a {what} of {bytes} bytes, including its patches, is too large for the journal")]
    EventTooLarge {
        /// Names what is too large, such as `document`.
        what: &'static str,
        /// The event's size.
        bytes: usize,
    },
    /// Decoding the data would take too much memory.
    #[error(transparent)]
    DecodeLimit(ChunkError),
    /// Automerge rejected the data.
    #[error("failed to apply data from the device: {0}")]
    Invalid(String),
}

impl From<ChunkError> for ApplyError {
    fn from(error: ChunkError) -> Self {
        match error {
            ChunkError::TooLarge(_) => Self::DecodeLimit(error),
            _ => Self::Invalid(error.to_string()),
        }
    }
}

/// A loaded Automerge document, with the hashes of the changes that it holds or has replaced.
#[derive(Default)]
pub(crate) struct Replica {
    document: Automerge,
    /// Hashes of the changes in `document`.
    held: HashSet<ChangeHash>,
    /// Hashes that were committed but are not in `document`, because they were replaced or belong to an
    /// alternative.
    replaced: HashSet<ChangeHash>,
    /// Whether `replaced` includes the changes replaced before this replica was loaded. Only replies need
    /// those hashes, and latest-only documents, which are replaced often, get no replies.
    knows_replaced: bool,
    /// IDs of the tombstones accepted since the replica was loaded.
    events: HashSet<Hash32>,
    deleted: bool,
    /// The recorded holders of this version, and the alternatives if the document is diverged.
    pub(crate) versions: Divergence,
    /// Adds images to the document's events.
    pub(crate) images: ImageRecorder,
    /// The number of actors that have changed `document`.
    actors: usize,
    /// The ticket of this document's newest item in the pipeline.
    pub(crate) newest_ticket: u64,
    bytes: usize,
}

impl Replica {
    /// Builds a replica from the committed document.
    ///
    /// # Errors
    /// The stored bytes are not a valid Automerge document. Nothing is then sent or accepted for it.
    pub(crate) fn load(stored: Option<StoredDocument>) -> Result<Self, ApplyError> {
        let Some(stored) = stored else {
            return Ok(Self { knows_replaced: true, ..Self::default() });
        };
        let document = materialize(&stored)?;
        let (held, actors) = contents(&document);
        Ok(Self {
            document,
            held,
            deleted: stored.deleted,
            versions: stored.versions,
            actors,
            bytes: stored.bytes as usize,
            ..Self::default()
        })
    }

    /// Whether the change is part of the document.
    pub(crate) fn holds(&self, hash: &ChangeHash) -> bool {
        self.held.contains(hash)
    }

    /// Whether the change is part of the document or of a history that was replaced.
    pub(crate) fn knows(&self, hash: &ChangeHash) -> bool {
        self.held.contains(hash) || self.replaced.contains(hash)
    }

    /// Whether [`Replica::record_committed`] must be called before building replies.
    pub(crate) fn needs_replaced_hashes(&self) -> bool {
        !self.knows_replaced
    }

    /// Records the hashes of every committed change of the document, including replaced changes.
    pub(crate) fn record_committed(&mut self, hashes: &[Hash32]) {
        let hashes = hashes.iter().map(|hash| ChangeHash(hash.0));
        self.replaced.extend(hashes.filter(|hash| !self.held.contains(hash)));
        self.knows_replaced = true;
    }

    /// Drops the replaced hashes once all of the replica's events are committed. A document that is
    /// replaced often would otherwise exhaust memory.
    pub(crate) fn trim(&mut self, committed: u64) {
        if self.newest_ticket <= committed && !self.replaced.is_empty() {
            self.replaced = HashSet::new();
            self.knows_replaced = false;
        }
        if self.newest_ticket <= committed {
            self.events = HashSet::new();
        }
    }

    /// Returns the hashes of changes that were replaced and are no longer in the document.
    pub(crate) fn replaced(&self) -> &HashSet<ChangeHash> {
        &self.replaced
    }

    /// Whether a tombstone deleted the document.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted
    }

    /// Returns the estimated memory usage that counts against the node's budget.
    pub(crate) fn memory_bytes(&self) -> usize {
        let clocks = clocks_bytes(self.held.len(), self.actors);
        let history = self.held.len() * MEMORY_PER_CHANGE_BYTES
            + (self.replaced.len() + self.events.len()) * MEMORY_PER_HASH_BYTES;
        let content = self.bytes * MEMORY_PER_STORED_BYTE + self.images.bytes();
        REPLICA_BYTES_FIXED + content + history + clocks
    }

    /// Sets whether the document's next events get images.
    pub(crate) fn record_images(&mut self, is_needed: bool) {
        match (is_needed, self.images.is_on()) {
            (true, true) => {}
            (true, false) if self.deleted || self.is_new() => self.images = ImageRecorder::Absent,
            (true, false) => self.images = ImageRecorder::of(&self.document),
            (false, _) => self.images = ImageRecorder::Off,
        }
    }

    /// Returns the document, including changes that aren't committed yet.
    pub(crate) fn document(&self) -> &Automerge {
        &self.document
    }

    /// Returns a Bloom filter of the held changes that aren't ancestors of `since`, plus the hashes
    /// in `besides`.
    pub(crate) fn filter_since(
        &self,
        since: &[ChangeHash],
        besides: Option<&HashSet<ChangeHash>>,
    ) -> Have {
        let mut hashes: Vec<ChangeHash> = if since == self.document.get_heads() {
            Vec::new()
        } else if since.is_empty() {
            self.held.iter().copied().collect()
        } else {
            self.document.get_changes_meta(since).iter().map(|change| change.hash).collect()
        };
        hashes.extend(besides.into_iter().flatten());
        Have { last_sync: since.to_vec(), bloom: BloomFilter::from_hashes(hashes.iter()) }
    }

    /// Applies changes and returns their events. The changes must be in causal order, with no missing
    /// ancestors.
    ///
    /// A change that is already held produces no event. On error, the events of the preceding changes are
    /// returned as well.
    pub(crate) fn apply_all(
        &mut self,
        changes: Vec<Change>,
    ) -> (Vec<NewEvent>, Option<ApplyError>) {
        let mut events = Vec::new();
        let (mut patches_bytes, mut image_bytes) = (0, 0);
        let mut is_history_restored = false;
        let mut failure = None;
        for change in changes {
            if self.holds(&change.hash()) {
                continue;
            }
            match self.apply_one(&change, patches_bytes) {
                Ok(Some(mut event)) => {
                    if self.images.is_on() && image_bytes < MESSAGE_IMAGE_BYTES_MAX {
                        image_bytes += event.images.insert(images::after(&self.document)).bytes();
                    }
                    patches_bytes += event.patches.len();
                    events.push(event);
                }
                Ok(None) => is_history_restored = true,
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
        if is_history_restored {
            // A new change depends on a history that a snapshot had replaced, which restores that history.
            // The restored changes are already known, so only a snapshot can deliver the merged document to
            // the state and the sinks. The snapshot covers the new changes too.
            let hashes = self.held.iter().copied().collect();
            match self.snapshot_event(event::unique_hash(), hashes) {
                Ok(snapshot) => events = vec![snapshot],
                Err(error) => {
                    // If these changes were journaled without their ancestors, they would be permanently
                    // missing from the document.
                    events.clear();
                    failure = Some(error);
                }
            }
        }
        (events, failure)
    }

    /// Applies a change and returns its event, or `None` if it belongs to a replaced history.
    ///
    /// `patches_bytes` is the size of the patches of the message's earlier changes.
    fn apply_one(
        &mut self,
        change: &Change,
        patches_bytes: usize,
    ) -> Result<Option<NewEvent>, ApplyError> {
        let bytes = change.raw_bytes().len();
        if bytes > EVENT_BYTES_MAX {
            return Err(ApplyError::TooLarge(bytes));
        }
        if patches_bytes > MESSAGE_PATCHES_BYTES_MAX {
            return Err(ChunkError::TooLarge("more patches than allowed per message").into());
        }
        let actors = self.actors + usize::from(change.seq() == 1);
        if clocks_bytes(self.held.len() + 1, actors) > CLOCKS_BYTES_MAX {
            return Err(ChunkError::TooLarge("too many actors for this number of changes").into());
        }
        patches::check_size(&self.document, change)?;
        let before = event::Storage::of(&self.document);
        let mut log = PatchLog::active();
        self.document
            .apply_changes_log_patches([change.clone()], &mut log)
            .map_err(|error| ApplyError::Invalid(error.to_string()))?;
        self.held.insert(change.hash());
        self.actors = actors;
        self.bytes += bytes;
        if self.replaced.remove(&change.hash()) {
            return Ok(None);
        }
        let patches = self.document.make_patches(&mut log);
        check_event_size("change", event::of_change((before, &self.document), change, &patches))
            .map(Some)
    }

    /// Merges a later or concurrent version of the same history and returns its event. `hash` is the event's
    /// change hash. `may_extend` is set if the cluster accepts an event with only the new changes.
    pub(crate) fn apply_snapshot(
        &mut self,
        mut received: Self,
        hash: Hash32,
        may_extend: bool,
    ) -> Result<NewEvent, ApplyError> {
        let heads_before = self.document.get_heads();
        let new: Vec<ChangeHash> = received.held.difference(&self.held).copied().collect();
        if received.contains(self) {
            (self.document, self.held, self.actors) =
                (received.document, received.held, received.actors);
        } else {
            self.document
                .merge(&mut received.document)
                .map_err(|error| ApplyError::Invalid(error.to_string()))?;
            (self.held, self.actors) = contents(&self.document);
        }
        for hash in &new {
            self.replaced.remove(hash);
        }
        if may_extend && !heads_before.is_empty() {
            let added = self.document.get_changes(&heads_before);
            let bytes: usize = added.iter().map(|change| change.raw_bytes().len()).sum();
            // If there are many new changes, a snapshot is smaller, because they share its columns.
            if bytes < self.bytes {
                self.bytes += bytes;
                return check_event_size(
                    "document",
                    event::of_extension(&self.document, hash, &added),
                );
            }
        }
        self.snapshot_event(hash, new)
    }

    /// Marks the document deleted.
    pub(crate) fn delete(&mut self) {
        self.document = Automerge::new();
        self.replaced.extend(self.held.drain());
        self.deleted = true;
        self.versions = Divergence::default();
        self.actors = 0;
        self.bytes = 0;
    }

    /// Records a tombstone's ID. Returns whether it is new to this replica.
    pub(crate) fn record_event(&mut self, id: Hash32) -> bool {
        self.events.insert(id)
    }

    /// Whether a tombstone with this ID was accepted since the replica was loaded.
    pub(crate) fn has_event(&self, id: &Hash32) -> bool {
        self.events.contains(id)
    }

    /// Returns a snapshot event. `hashes` lists the changes that the cluster may not know yet.
    fn snapshot_event(
        &mut self,
        hash: Hash32,
        hashes: Vec<ChangeHash>,
    ) -> Result<NewEvent, ApplyError> {
        let saved = self.document.save();
        if saved.len() > EVENT_BYTES_MAX {
            return Err(ApplyError::EventTooLarge { what: "document", bytes: saved.len() });
        }
        self.bytes = saved.len();
        check_event_size("document", event::of_snapshot(&self.document, hash, hashes, saved))
    }
}

/// Returns the hashes of a document's changes, and how many actors made them.
fn contents(document: &Automerge) -> (HashSet<ChangeHash>, usize) {
    let changes = document.get_changes_meta(&[]);
    let actors = changes.iter().filter(|change| change.seq == 1).count();
    (changes.iter().map(|change| change.hash).collect(), actors)
}

/// Returns the memory used by a document's clocks. Automerge keeps four bytes per actor for every
/// sixteenth change.
fn clocks_bytes(changes: usize, actors: usize) -> usize {
    (changes / 16).saturating_mul(actors).saturating_mul(4)
}

/// Rejects an event that is too large for the journal.
pub(crate) fn check_event_size(
    what: &'static str,
    event: NewEvent,
) -> Result<NewEvent, ApplyError> {
    let bytes = event::encoded_bytes(&event);
    if bytes > STAGED_BYTES_MAX {
        return Err(ApplyError::EventTooLarge { what, bytes });
    }
    Ok(event)
}

/// Builds an Automerge document from the stored base and changes.
pub(crate) fn materialize(stored: &StoredDocument) -> Result<Automerge, ApplyError> {
    let invalid = |error: &dyn std::fmt::Display| ApplyError::Invalid(error.to_string());
    let mut document = if stored.base.is_empty() {
        Automerge::new()
    } else {
        Automerge::load(&stored.base).map_err(|error| invalid(&error))?
    };
    let mut changes = Vec::new();
    for bytes in &stored.changes {
        changes.extend(chunks::stored_changes(bytes)?);
    }
    document.apply_changes(changes).map_err(|error| invalid(&error))?;
    Ok(document)
}

/// Splits changes into two lists: applicable changes in causal order, and changes with missing
/// ancestors.
pub(crate) fn causal_order(
    changes: Vec<Change>,
    holds: impl Fn(&ChangeHash) -> bool,
) -> (Vec<Change>, Vec<Change>) {
    let mut slots: Vec<Option<Change>> = Vec::with_capacity(changes.len());
    let mut seen = HashSet::new();
    slots.extend(changes.into_iter().filter(|change| seen.insert(change.hash())).map(Some));
    let mut missing = vec![0_usize; slots.len()];
    let mut dependents: HashMap<ChangeHash, Vec<usize>> = HashMap::new();
    let mut next = VecDeque::new();
    for (at, change) in slots.iter().flatten().enumerate() {
        for dep in change.deps().iter().filter(|dep| !holds(dep)) {
            dependents.entry(*dep).or_default().push(at);
            missing[at] += 1;
        }
        if missing[at] == 0 {
            next.push_back(at);
        }
    }
    let mut ready = Vec::with_capacity(slots.len());
    while let Some(at) = next.pop_front() {
        let Some(change) = slots[at].take() else { continue };
        for dependent in dependents.remove(&change.hash()).into_iter().flatten() {
            missing[dependent] -= 1;
            if missing[dependent] == 0 {
                next.push_back(dependent);
            }
        }
        ready.push(change);
    }
    (ready, slots.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;

    #[test]
    fn actors_of_merged_documents_count_once() {
        let mut ours = AutoCommit::new();
        ours.put(ROOT, "a", 1).unwrap();
        let mut theirs = ours.fork();
        ours.put(ROOT, "b", 1).unwrap();
        let mut replica = Replica::default();
        replica.apply_all(ours.get_changes(&[]));
        let actors = replica.actors;
        for number in 0..3 {
            theirs.put(ROOT, "c", number).unwrap();
            let snapshot = Automerge::load(&theirs.save()).unwrap();
            replica.apply_snapshot(Replica::of(snapshot), Hash32([0; 32]), true).unwrap();
        }
        assert_eq!(replica.actors, actors + 1);
        assert_eq!(replica.held.len(), 5);
    }

    #[test]
    fn clocks_of_many_actors_do_not_exhaust_memory() {
        let mut document = AutoCommit::new();
        for number in 0..20 {
            document.put(ROOT, "n", number).unwrap();
            document.commit();
        }
        let actors = CLOCKS_BYTES_MAX / 4;
        let mut replica = Replica { actors, ..Replica::default() };
        let (events, failure) = replica.apply_all(document.get_changes(&[]));
        assert_eq!(events.len(), 15, "the sixteenth change has a clock");
        assert!(failure.unwrap().to_string().contains("actors"));
    }
}

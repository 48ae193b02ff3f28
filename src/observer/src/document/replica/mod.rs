//! A formation's in-memory copy of one document, with both committed and pending changes.

mod aging;
mod changes;
mod held;
mod histories;

use std::borrow::Cow;
use std::collections::HashSet;

use automerge::sync::{BloomFilter, Have};
use automerge::{Automerge, ChangeHash};
use peat_gateway_control::documents::reported_time;
use peat_gateway_control::documents::version_fields::Content;
use peat_gateway_materialized::{Document, State, untrusted as chunks};
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{Deletion, DeletionReason, Divergence};

use super::aging::Aging;
use super::images::ImageRecorder;
use super::limits::{ApplyError, clocks_bytes};
use super::stored::StoredDocument;
use super::version::Version;
use aging::{ReplacedHashes, Trimmed};
use held::Held;
pub(crate) use histories::Branch;

/// A replica's approximate fixed memory: the struct, its entries in the cache, and its smallest allocations.
const REPLICA_BYTES_FIXED: usize = 3 << 10;
/// The same for an Automerge document, including the fragmentation that constant eviction causes.
const AUTOMERGE_BYTES_FIXED: usize = 29 << 10;
/// Automerge's approximate bytes of memory per stored byte, for columns, indexes and hashes.
const AUTOMERGE_BYTES_PER_STORED_BYTE: usize = 4;
/// Automerge's approximate memory for a change's entries in its change graph. A stored base has almost no
/// bytes per change, because it has no hashes.
const AUTOMERGE_BYTES_PER_CHANGE: usize = 200;
/// Maximum number of hashes of a [small](Replica::is_small) replica.
const SMALL_HASHES_MAX: usize = 10;
/// Maximum stored size of a [small](Replica::is_small) replica.
const SMALL_BYTES_MAX: usize = 2 << 10;
/// Maximum memory of a [light](Replica::is_light) replica, and the size of a history that it may have to load.
const LIGHT_BYTES_MAX: usize = 128 << 10;
/// Approximate memory for a hash in a set.
const MEMORY_PER_HASH_BYTES: usize = 56;

/// A loaded document, with the hashes of the changes that it holds or has replaced.
pub(crate) struct Replica {
    state: State,
    held: Held,
    /// Hashes that were committed but are not in the document, because they were replaced or belong to an
    /// alternative.
    replaced: HashSet<ChangeHash>,
    replaced_hashes: ReplacedHashes,
    trimmed: Trimmed,
    /// `None` until the first message.
    aging: Option<Aging>,
    /// The number of changes at which materializing would have taken too much memory.
    declined_at_changes: usize,
    /// IDs of the tombstones accepted since the replica was loaded.
    events: HashSet<Hash32>,
    deleted: bool,
    /// Why the document was last deleted, if that was recorded.
    deletion: Option<Deletion>,
    /// Whether the document has ever been erased.
    pub(crate) is_erased: bool,
    /// The recorded holders of this version, and the alternatives if the document is diverged.
    pub(crate) versions: Divergence,
    /// The heads of the alternatives that [predate a trim](Replica::predates_trim), and so can't become current.
    pub(crate) unverifiable: HashSet<Vec<Hash32>>,
    /// Adds images to the document's events.
    pub(crate) images: ImageRecorder,
    /// The fields from which the document's next events get the device's time.
    pub(crate) time_fields: Cow<'static, [String]>,
    /// The number of actors that have changed the document. Accurate unless the replica is partial.
    actors: usize,
    /// The ticket of this document's newest item in the pipeline.
    pub(crate) newest_ticket: u64,
    /// The size of the stored history.
    bytes: usize,
}

impl Default for Replica {
    fn default() -> Self {
        Self {
            state: State::Materialized(Document::default()),
            held: Held::default(),
            replaced: HashSet::new(),
            replaced_hashes: ReplacedHashes::default(),
            trimmed: Trimmed::default(),
            aging: None,
            declined_at_changes: 0,
            events: HashSet::new(),
            deleted: false,
            deletion: None,
            is_erased: false,
            versions: Divergence::default(),
            unverifiable: HashSet::new(),
            images: ImageRecorder::default(),
            time_fields: Cow::default(),
            actors: 0,
            newest_ticket: 0,
            bytes: 0,
        }
    }
}

impl Replica {
    /// Builds a replica from the committed document.
    ///
    /// # Errors
    /// The stored bytes are not a valid document. Nothing is then sent or accepted for it.
    pub(crate) fn load(stored: Option<StoredDocument>, aging: Aging) -> Result<Self, ApplyError> {
        let Some(stored) = stored else {
            return Ok(Self { replaced_hashes: ReplacedHashes::All, ..Self::default() });
        };
        let Loaded { state, held, actors } = load_state(&stored, aging)?;
        Ok(Self {
            state,
            // Loading has just decided against materializing.
            declined_at_changes: Some(held.hashes().len())
                .filter(|changes| *changes > peat_gateway_materialized::LONG_HISTORY_CHANGES)
                .unwrap_or(0),
            held,
            deleted: stored.deleted,
            deletion: stored.deletion,
            is_erased: stored.is_erased,
            versions: stored.versions,
            actors,
            bytes: stored.bytes as usize,
            ..Self::default()
        })
    }

    /// Whether the change is part of the document. An old change must have been [recalled](Replica::recall).
    pub(crate) fn holds(&self, hash: &ChangeHash) -> bool {
        self.held.contains(hash)
    }

    /// Whether the change is part of the document or of a history that was replaced, or is an alternative's head.
    pub(crate) fn knows(&self, hash: &ChangeHash) -> bool {
        let mut alternatives = self.versions.alternatives.iter();
        self.held.contains(hash)
            || self.replaced.contains(hash)
            || alternatives.any(|one| one.heads.contains(&Hash32(hash.0)))
    }

    /// Whether `apply` can find a dependency in the change index. Retention may have removed an old one.
    fn is_indexed(&self, dep: &ChangeHash) -> bool {
        !self.is_trimmed() || !self.held.is_recalled(dep)
    }

    /// Returns the hashes of changes that were replaced and are no longer in the document.
    pub(crate) fn replaced(&self) -> &HashSet<ChangeHash> {
        &self.replaced
    }

    /// Returns the details of a deleted document's deletion; `None` for one from before cluster version 9.
    pub(crate) fn deletion(&self) -> Option<&Deletion> {
        self.deletion.as_ref().filter(|_| self.deleted)
    }

    /// Returns the content for reading the fields that a policy names.
    pub(crate) fn fields(&self) -> Content {
        Content::parse(&self.state.unwrapped_text())
    }

    /// Whether the document is deleted.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted
    }

    /// Whether the document has never had content or a tombstone.
    pub(crate) fn is_new(&self) -> bool {
        self.held.hashes().is_empty() && !self.deleted
    }

    /// Whether the document has content, and so counts against the quota.
    pub(crate) fn is_live(&self) -> bool {
        !self.is_new() && !self.deleted
    }

    /// Whether some device holds a different version.
    pub(crate) fn is_diverged(&self) -> bool {
        !self.versions.alternatives.is_empty()
    }

    /// Whether the document exists, isn't diverged, and has exactly these heads, which are sorted.
    pub(crate) fn is_agreed_at(&self, heads: &[ChangeHash]) -> bool {
        !heads.is_empty() && !self.is_diverged() && self.heads() == heads
    }

    /// Returns the document, including changes that aren't committed yet.
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Returns the document's heads, sorted.
    pub(crate) fn heads(&self) -> Vec<ChangeHash> {
        self.state.heads()
    }

    /// Returns the estimated memory usage that counts against the node's budget.
    pub(crate) fn memory_bytes(&self) -> usize {
        let changes = self.held.hashes().len();
        let content = match &self.state {
            State::Automerge(_) => {
                let history = self.bytes * AUTOMERGE_BYTES_PER_STORED_BYTE
                    + changes * AUTOMERGE_BYTES_PER_CHANGE;
                AUTOMERGE_BYTES_FIXED + history + clocks_bytes(changes, self.actors)
            }
            State::Materialized(document) => document.memory_bytes(),
        };
        let hashes = self.held.memory_bytes()
            + (self.replaced.len() + self.events.len()) * MEMORY_PER_HASH_BYTES;
        REPLICA_BYTES_FIXED + content + self.images.bytes() + hashes
    }

    /// Whether the document has had so few changes that loading it again is quick.
    pub(crate) fn is_small(&self) -> bool {
        self.held.hashes().len() + self.replaced.len() + self.events.len() <= SMALL_HASHES_MAX
            && self.bytes <= SMALL_BYTES_MAX
    }

    /// Whether a small change takes little time, even if the document has to be rendered or its history loaded.
    pub(crate) fn is_light(&self) -> bool {
        self.is_materialized()
            && !self.is_diverged()
            && self.memory_bytes() <= LIGHT_BYTES_MAX
            && (self.bytes <= LIGHT_BYTES_MAX || !self.may_restore_history())
    }

    /// Sets whether the document's next events get images.
    pub(crate) fn record_images(&mut self, is_needed: bool) {
        match (is_needed, self.images.is_on()) {
            (true, true) => {}
            (true, false) if self.deleted || self.is_new() => self.images = ImageRecorder::Absent,
            (true, false) => self.images = ImageRecorder::of(&self.state),
            (false, _) => self.images = ImageRecorder::Off,
        }
    }

    /// Adds the device's time to the event that has produced the current state.
    fn with_time(&self, event: NewEvent) -> NewEvent {
        NewEvent { reported_time: reported_time(&self.state, &self.time_fields), ..event }
    }

    /// Returns a Bloom filter of the held changes that aren't ancestors of `since`, plus the hashes
    /// in `besides`. The filter of a partial replica lacks older changes, which a device then resends.
    pub(crate) fn filter_since(
        &self,
        since: &[ChangeHash],
        besides: Option<&HashSet<ChangeHash>>,
    ) -> Have {
        let heads = self.heads();
        let mut hashes: Vec<ChangeHash> = match since {
            _ if since == heads => Vec::new(),
            [] => self.held.hashes().iter().copied().collect(),
            _ => self.held.after(since, &heads),
        };
        hashes.extend(besides.into_iter().flatten());
        Have { last_sync: since.to_vec(), bloom: BloomFilter::from_hashes(hashes.iter()) }
    }

    /// Whether the document is live, or its deletion has kept its stored history.
    pub(crate) fn has_history(&self) -> bool {
        !self.deleted || self.deletion().is_some_and(|one| one.keeps_history == Some(true))
    }

    /// Marks the document deleted.
    pub(crate) fn delete(&mut self, deletion: Deletion) {
        self.is_erased |= deletion.reason == DeletionReason::Erased;
        self.deletion = Some(deletion);
        self.replaced.extend(std::mem::take(&mut self.held).hashes());
        self.state = State::Materialized(Document::default());
        self.trimmed = Trimmed::Nothing;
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
}

/// A committed document's state, its hashes and its number of actors.
struct Loaded {
    state: State,
    held: Held,
    actors: usize,
}

fn load_state(stored: &StoredDocument, aging: Aging) -> Result<Loaded, ApplyError> {
    let short = stored.short_history(aging.short_changes_max);
    let version = match short.and_then(|changes| Version::of_changes(changes, Some(aging)).ok()) {
        Some(version) => version,
        None => match State::load(&stored.base, stored.changes.iter().map(Vec::as_slice))
            .map_err(ApplyError::invalid)?
        {
            State::Automerge(document) => Version::of(*document),
            state @ State::Materialized(_) => {
                let held = Held::of_heads(&state.heads());
                return Ok(Loaded { state, held, actors: 0 });
            }
        },
    };
    Ok(Loaded {
        state: version.state,
        held: Held::of_nodes(&version.nodes),
        actors: version.actors,
    })
}

/// Builds an Automerge document from a stored base and changes. The base must not be a checkpoint.
pub(crate) fn load_automerge(stored: &StoredDocument) -> Result<Automerge, ApplyError> {
    let mut document = if stored.base.is_empty() {
        Automerge::new()
    } else {
        Automerge::load(&stored.base).map_err(ApplyError::invalid)?
    };
    let mut changes = Vec::new();
    for bytes in &stored.changes {
        changes.extend(chunks::stored_changes(bytes)?);
    }
    document.apply_changes(changes).map_err(ApplyError::invalid)?;
    Ok(document)
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;
    use crate::document::limits::CLOCKS_BYTES_MAX;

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
            replica.merge(Version::of(snapshot), Hash32([0; 32])).unwrap();
        }
        assert_eq!(replica.actors, actors + 1);
        assert_eq!(replica.held.hashes().len(), 5);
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

        replica.begin_message(Aging::default(), 0);
        let (events, failure) = replica.apply_all(document.get_changes(&[]));
        assert!(events.len() == 5 && failure.is_none(), "a materialized document has no clocks");
    }
}

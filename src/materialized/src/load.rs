//! Builds a document from its stored base and change rows, and decides which representation it gets.

use std::collections::HashSet;

use automerge::{Automerge, Change, ChangeHash, SaveOptions};

use crate::chunks::{self, applicable, guarded};
use crate::document::Document;
use crate::error::{ApplyError, DecodeError};
use crate::framing::Chunk;
use crate::saved::{MEMORY_BYTES_MAX, SavedDocument, TOO_MUCH_MEMORY};
use crate::state::State;

/// A history with more changes than this is materialized if [`Document::is_compact`] holds.
pub const LONG_HISTORY_CHANGES: usize = 256;

/// The state of a long history is always compact if it takes at most this much memory.
const SMALL_STATE_BYTES: usize = 1 << 20;
/// The same for a short history, which Automerge holds in about 32 KiB.
const SMALL_SHORT_STATE_BYTES: usize = 128 << 10;
/// A state is compact if it takes at most this many times Automerge's memory.
const MEMORY_RATIO_MAX: usize = 4;
/// Maximum number of roots of a compact state. A relay that merges a new history with each write makes the observer
/// compare earlier states all the time, which needs the history.
const ROOTS_MAX: usize = 16;
/// Size of Automerge's clocks beyond which it is too slow, so that any state is preferable.
const CLOCKS_BYTES_MAX: usize = 16 << 20;
/// Maximum length of a history that is passed to Automerge, however slow that is, if it can't be materialized. A
/// longer one is unreadable. Earlier releases stored up to 46,000 changes with an actor each.
const FALLBACK_CHANGES_MAX: usize = 64 << 10;
/// Automerge's approximate memory per stored byte.
const AUTOMERGE_BYTES_PER_STORED_BYTE: usize = 4;
/// Automerge's approximate memory per change, without its operations and clocks.
const AUTOMERGE_BYTES_PER_CHANGE: usize = 256;

impl Document {
    /// Returns the state of an Automerge document, without the changes that wait for a dependency.
    ///
    /// # Errors
    /// The state would be too large, or an operation is malformed.
    pub fn of(document: &Automerge) -> Result<Self, DecodeError> {
        let saved =
            document.save_with_options(SaveOptions { deflate: false, retain_orphans: false });
        match SavedDocument::read(&saved).and_then(|saved| saved.state()) {
            Err(DecodeError::Unsupported(_)) => {
                Self::default().extended(&document.get_changes(&[]), MEMORY_BYTES_MAX)
            }
            state => state,
        }
    }

    /// Like [`State::load`], but always materializes.
    ///
    /// # Errors
    /// The bytes are corrupt, or the state would be too large.
    pub fn load<'a>(
        base: &[u8],
        changes: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Self, DecodeError> {
        Self::load_within(base, changes, MEMORY_BYTES_MAX)
    }

    /// Like [`Document::load`], and gives up on a history without a checkpoint once its state exceeds `bytes_max`.
    ///
    /// # Errors
    /// As for [`Document::load`].
    pub fn load_within<'a>(
        base: &[u8],
        changes: impl IntoIterator<Item = &'a [u8]>,
        bytes_max: usize,
    ) -> Result<Self, DecodeError> {
        if !Self::is_checkpoint(base) {
            return History::read(base, changes)?.materialize(bytes_max);
        }
        // A checkpoint has no old hashes, so a dependency that isn't among the rows is taken to precede it.
        let document = Self::from_checkpoint(base)?;
        let changes = chunks::decode(changes)?;
        let mut new: HashSet<ChangeHash> = changes.iter().map(Change::hash).collect();
        for known in document.heads.iter().map(|head| &head.hash).chain(&document.roots) {
            new.remove(known);
        }
        // The writer of the rows held this state, so there is no limit: it would make the document unreadable.
        document.extended(&applicable(changes, |hash| !new.contains(hash)), usize::MAX)
    }

    /// Whether this state should replace Automerge for a history that is stored in `stored_bytes` and was written
    /// by `actors` actors. Unless Automerge is too slow, that isn't so for a long text, which takes far more memory
    /// here, or for a merge of many histories.
    #[must_use]
    pub fn is_compact(&self, stored_bytes: usize, actors: usize) -> bool {
        let changes = usize::try_from(self.changes).unwrap_or(usize::MAX);
        compact_bytes_max(stored_bytes, changes, actors).is_none_or(|bytes_max| {
            self.memory_bytes() <= bytes_max && self.roots.len() <= ROOTS_MAX
        })
    }

    fn extended(mut self, changes: &[Change], bytes_max: usize) -> Result<Self, DecodeError> {
        for change in changes {
            self.apply(change).map_err(|error| match error {
                ApplyError::Invalid(reason) => DecodeError::Malformed(reason),
                ApplyError::PatchesTooLarge(_) => TOO_MUCH_MEMORY,
            })?;
            if self.memory_bytes() > bytes_max {
                return Err(TOO_MUCH_MEMORY);
            }
        }
        Ok(self)
    }
}

impl State {
    /// Builds a document from a stored base and the change rows after it. The base is a checkpoint, or any number
    /// of Automerge chunks. The result is materialized if the base is a checkpoint, if the history is longer
    /// than [`LONG_HISTORY_CHANGES`] and [`Document::is_compact`] holds, or if Automerge rejects the history.
    ///
    /// Without a checkpoint, a change that is repeated or lacks a dependency is ignored, as in Automerge. After a
    /// checkpoint, the rows must hold only changes that continue it.
    ///
    /// # Errors
    /// The bytes are corrupt, or the document is too large for both representations.
    pub fn load<'a>(
        base: &[u8],
        changes: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Self, DecodeError> {
        if Document::is_checkpoint(base) {
            return Document::load(base, changes).map(Self::Materialized);
        }
        let history = History::read(base, changes)?;
        let changes = history.change_count();
        let actors = history.actor_count();
        if changes > LONG_HISTORY_CHANGES {
            let bytes_max = compact_bytes_max(history.bytes, changes, actors);
            match history.materialize(bytes_max.unwrap_or(MEMORY_BYTES_MAX)) {
                Ok(document) if document.is_compact(history.bytes, actors) => {
                    return Ok(Self::Materialized(document));
                }
                Err(error) if bytes_max.is_none() && changes > FALLBACK_CHANGES_MAX => {
                    return Err(error);
                }
                // The state isn't compact, or has an irregular operation that Automerge may accept.
                Ok(_) | Err(_) => {}
            }
        }
        match history.to_automerge() {
            Ok(document) => Ok(Self::Automerge(Box::new(document))),
            // A materialized state accepts the changes of a device that has reused its actor ID, and Automerge doesn't.
            Err(error) => {
                history.materialize(MEMORY_BYTES_MAX).map(Self::Materialized).map_err(|_| error)
            }
        }
    }
}

/// Returns the most memory that a compact state may take; `None` if Automerge is too slow for the history.
fn compact_bytes_max(stored_bytes: usize, changes: usize, actors: usize) -> Option<usize> {
    // Automerge keeps four bytes per actor for every sixteenth change.
    let clocks = (changes / 16).saturating_mul(actors).saturating_mul(4);
    let automerge = stored_bytes
        .saturating_mul(AUTOMERGE_BYTES_PER_STORED_BYTE)
        .saturating_add(changes.saturating_mul(AUTOMERGE_BYTES_PER_CHANGE))
        .saturating_add(clocks);
    let small =
        if changes > LONG_HISTORY_CHANGES { SMALL_STATE_BYTES } else { SMALL_SHORT_STATE_BYTES };
    let bytes_max = automerge.saturating_mul(MEMORY_RATIO_MAX).max(small);
    (clocks <= CLOCKS_BYTES_MAX).then_some(bytes_max)
}

/// A stored history that doesn't start with a checkpoint.
struct History<'a> {
    /// The saved document that it starts with, if any.
    saved: Option<(SavedDocument<'a>, &'a [u8])>,
    /// The other changes, as they are stored.
    changes: Vec<Change>,
    bytes: usize,
}

impl<'a> History<'a> {
    fn read<'r>(
        base: &'a [u8],
        rows: impl IntoIterator<Item = &'r [u8]>,
    ) -> Result<Self, DecodeError> {
        let mut rest = base;
        let first = Chunk::take(&mut rest).ok().filter(Chunk::is_document);
        let saved = first.and_then(|one| Some((SavedDocument::read(one.bytes).ok()?, one.bytes)));
        let mut changes = chunks::decode([if saved.is_some() { rest } else { base }])?;
        let mut bytes = base.len();
        changes.append(&mut chunks::decode(rows.into_iter().inspect(|row| bytes += row.len()))?);
        Ok(Self { saved, changes, bytes })
    }

    fn change_count(&self) -> usize {
        let saved = self.saved.as_ref().map_or(0, |(saved, _)| saved.change_count());
        saved.saturating_add(self.changes.len())
    }

    fn actor_count(&self) -> usize {
        let saved = self.saved.as_ref().map_or(0, |(saved, _)| saved.actor_count());
        saved + self.changes.iter().filter(|change| change.seq() == 1).count()
    }

    fn materialize(&self, bytes_max: usize) -> Result<Document, DecodeError> {
        let (document, held) = match &self.saved {
            None => (Document::default(), HashSet::new()),
            Some((saved, bytes)) => {
                let document = match saved.state_within(bytes_max) {
                    Err(DecodeError::Unsupported(_)) => {
                        Document::default().extended(&chunks::decode([*bytes])?, bytes_max)?
                    }
                    state => state?,
                };
                // Hashing the saved changes is the slow part, and is needed only if a row may refer to them.
                let held = if self.continues(saved.heads()) {
                    saved.heads().iter().copied().collect()
                } else {
                    chunks::decode([*bytes])?.iter().map(Change::hash).collect()
                };
                (document, held)
            }
        };
        document.extended(&applicable(self.changes.clone(), |hash| held.contains(hash)), bytes_max)
    }

    /// Whether every change is a descendant of `heads`, and depends on nothing before them.
    fn continues(&self, heads: &[ChangeHash]) -> bool {
        let mut known: HashSet<ChangeHash> = heads.iter().copied().collect();
        self.changes.iter().all(|change| {
            let deps = change.deps();
            let follows = !deps.is_empty() && deps.iter().all(|dep| known.contains(dep));
            known.insert(change.hash());
            follows
        })
    }

    fn to_automerge(&self) -> Result<Automerge, DecodeError> {
        let mut document = chunks::load(self.saved.as_ref().map_or(&[], |(_, bytes)| bytes))?;
        guarded("Automerge rejects a stored change", || {
            document.apply_changes(self.changes.iter().cloned()).ok()
        })?;
        Ok(document)
    }
}

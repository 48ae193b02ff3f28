//! Reads a saved Automerge document in one pass over its columns.
//!
//! `Automerge::load` rebuilds and hashes every change, and clears a table of all actors for each. With a new
//! actor per change, that takes quadratic time.

mod changes;
mod history;
mod operations;
mod state;

use automerge::legacy::OpId;
use automerge::{ActorId, ChangeHash};

use crate::columns::{Layout, Table};
use crate::encoding::{array, field, unsigned};
use crate::error::DecodeError;
use crate::framing::Chunk;
use crate::validate::ACTOR_BYTES_MAX;
use operations::RawId;

/// Maximum size of the columns after decompression. This and the following limits reject the document.
const INFLATED_BYTES_MAX: u64 = 256 << 20;
/// Maximum estimated memory of the state or the changes that are built from a saved document.
pub(crate) const MEMORY_BYTES_MAX: usize = 512 << 20;
/// Maximum number of actors.
const ACTORS_MAX: u64 = 2 << 20;
/// Number of actors above which `Automerge::load` is slow.
const SLOW_ACTORS: usize = 256;
/// Number of changes above which `Automerge::load` is slow.
const SLOW_CHANGES: usize = 64 << 10;

pub(crate) const TOO_MUCH_MEMORY: DecodeError =
    DecodeError::TooLarge("it would take too much memory");

/// A document chunk whose columns are decompressed but not decoded.
pub struct SavedDocument<'a> {
    /// The actor IDs that the columns refer to by index, sorted so that an ID can be found by binary search.
    actors: Vec<&'a [u8]>,
    heads: Vec<ChangeHash>,
    changes: Table<'a>,
    operations: Table<'a>,
    /// The index of each head's change. Old JavaScript versions omit them.
    head_indexes: &'a [u8],
}

impl<'a> SavedDocument<'a> {
    /// Checks the framing and the checksum of what `Automerge::save` returned.
    ///
    /// # Errors
    /// [`DecodeError::Unsupported`] unless the bytes are exactly one document chunk in sorted order. Other
    /// errors mean that the chunk is corrupt or too large.
    pub fn read(mut bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let chunk = Chunk::take(&mut bytes)?;
        if !chunk.is_document() || !bytes.is_empty() {
            return Err(DecodeError::Unsupported("it isn't a single document chunk"));
        }
        if !chunk.has_valid_checksum() {
            return Err(DecodeError::Malformed("the checksum doesn't match"));
        }
        let mut body = chunk.body;
        let rest = &mut body;
        let actors = read_actors(rest)?;
        let heads = (0..unsigned(rest)?).map(|_| array(rest).map(ChangeHash));
        let heads: Vec<ChangeHash> = heads.collect::<Result<_, _>>()?;
        if !heads.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::Unsupported("the heads are not in order"));
        }
        let changes = Layout::read(rest)?;
        let operations = Layout::read(rest)?;
        let mut bytes_left = INFLATED_BYTES_MAX;
        let changes = changes.read_table(rest, &mut bytes_left)?;
        let operations = operations.read_table(rest, &mut bytes_left)?;
        Ok(Self { actors, heads, changes, operations, head_indexes: body })
    }

    /// Returns the heads that the document declares, sorted.
    #[must_use]
    pub fn heads(&self) -> &[ChangeHash] {
        &self.heads
    }

    /// Returns the number of changes, without decoding them.
    #[must_use]
    pub fn change_count(&self) -> usize {
        history::count(&self.changes)
    }

    /// Returns the number of actors.
    #[must_use]
    pub fn actor_count(&self) -> usize {
        self.actors.len()
    }

    /// Whether the history has too many actors or changes to be passed to `Automerge::load`.
    #[must_use]
    pub fn is_slow_to_load(&self) -> bool {
        self.actor_count() > SLOW_ACTORS || self.change_count() > SLOW_CHANGES
    }

    fn actor(&self, index: usize) -> ActorId {
        ActorId::from(self.actors[index])
    }

    fn op_id(&self, id: RawId) -> OpId {
        OpId(id.counter, self.actor(id.actor))
    }
}

fn read_actors<'a>(rest: &mut &'a [u8]) -> Result<Vec<&'a [u8]>, DecodeError> {
    let count = unsigned(rest)?;
    if count > ACTORS_MAX {
        return Err(DecodeError::TooLarge("too many actors"));
    }
    let actors: Vec<&[u8]> = (0..count).map(|_| field(rest)).collect::<Result<_, _>>()?;
    if actors.iter().any(|actor| actor.len() > ACTOR_BYTES_MAX) {
        return Err(DecodeError::Unsupported("an actor ID is too long"));
    }
    if !actors.is_sorted_by(|a, b| a < b) {
        return Err(DecodeError::Unsupported("the actors are not in order"));
    }
    Ok(actors)
}

//! Parses enough of a change's body to estimate its size and its patches.

use super::ChunkError;
use super::columns::{Column, HASH_BYTES, Layout, field, signed, take, unsigned};

/// Maximum number of dependencies, heads or actors in one chunk.
const LIST_MAX: u64 = 256 << 10;
/// Maximum length of an actor ID in bytes. 16 is typical, and every patch and change holds a copy.
const ACTOR_BYTES_MAX: usize = 64;

/// A change's operations, with the header fields that the operations refer to.
pub(super) struct ChangeBody<'a> {
    /// The actors that the operations refer to, the change's author first.
    pub(super) actors: Vec<&'a [u8]>,
    /// The counter of its first operation.
    pub(super) first_operation: u64,
    pub(super) columns: Vec<Column<'a>>,
}

impl<'a> ChangeBody<'a> {
    /// Reads an inflated body.
    pub(super) fn read(mut body: &'a [u8]) -> Result<Self, ChunkError> {
        let rest = &mut body;
        skip_all(rest, |rest| take(rest, HASH_BYTES).map(drop))?; // dependencies
        let own = actor(rest)?;
        unsigned(rest)?; // sequence number
        let first_operation = unsigned(rest)?;
        signed(rest)?; // time
        field(rest)?; // message
        let mut actors = actors(rest)?;
        if actors.contains(&own) {
            return Err(ChunkError::Framing("a change lists its own actor among the others"));
        }
        actors.insert(0, own);
        let columns = Layout::take(rest)?.take_data(rest)?;
        Ok(Self { actors, first_operation, columns })
    }

    /// Returns a column's data, or an empty slice if the column is absent.
    pub(super) fn column(&self, name: u64) -> &'a [u8] {
        self.columns.iter().find(|column| column.name == name).map_or(&[], |column| column.data)
    }
}

/// Reads a list of actors.
pub(super) fn actors<'a>(rest: &mut &'a [u8]) -> Result<Vec<&'a [u8]>, ChunkError> {
    let mut actors = Vec::new();
    skip_all(rest, |rest| actor(rest).map(|actor| actors.push(actor)))?;
    Ok(actors)
}

fn actor<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], ChunkError> {
    let actor = field(rest)?;
    if actor.len() > ACTOR_BYTES_MAX {
        return Err(ChunkError::TooLarge("an actor ID of more than 64 bytes"));
    }
    Ok(actor)
}

/// Consumes a length-prefixed list.
pub(super) fn skip_all<'a>(
    rest: &mut &'a [u8],
    mut one: impl FnMut(&mut &'a [u8]) -> Result<(), ChunkError>,
) -> Result<(), ChunkError> {
    let count = unsigned(rest)?;
    if count > LIST_MAX {
        return Err(ChunkError::TooLarge("more actors or dependencies than allowed per chunk"));
    }
    (0..count).try_for_each(|_| one(rest))
}

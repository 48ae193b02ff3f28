//! Parses enough of a change's body to estimate its size and its patches.

use crate::columns::{Column, Layout, Runs};
use crate::encoding::{field, signed, take, unsigned};
use crate::error::DecodeError;

/// Length of a change hash in bytes.
pub(super) const HASH_BYTES: u64 = 32;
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
    pub(super) fn read(mut body: &'a [u8]) -> Result<Self, DecodeError> {
        let rest = &mut body;
        skip_hashes(rest)?; // dependencies
        let own = actor(rest)?;
        unsigned(rest)?; // sequence number
        let first_operation = unsigned(rest)?;
        signed(rest)?; // time
        field(rest)?; // message
        let mut actors = actors(rest)?;
        if actors.contains(&own) {
            return Err(DecodeError::Malformed("a change lists its own actor among the others"));
        }
        actors.insert(0, own);
        let columns = columns(Layout::read(rest)?, rest)?;
        Ok(Self { actors, first_operation, columns })
    }

    /// Returns a reader of a column, which is empty if the column is absent.
    pub(super) fn runs<T: Copy>(
        &self,
        name: u64,
        read: fn(&mut &'a [u8]) -> Result<T, DecodeError>,
    ) -> Runs<'a, T> {
        let column = self.columns.iter().find(|column| column.name == name);
        Runs::new(column.map_or(&[], |column| column.data), read)
    }
}

/// Reads a list of actors.
pub(super) fn actors<'a>(rest: &mut &'a [u8]) -> Result<Vec<&'a [u8]>, DecodeError> {
    let mut actors = Vec::new();
    skip_all(rest, |rest| actor(rest).map(|actor| actors.push(actor)))?;
    Ok(actors)
}

fn actor<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let actor = field(rest)?;
    if actor.len() > ACTOR_BYTES_MAX {
        return Err(DecodeError::TooLarge("an actor ID of more than 64 bytes"));
    }
    Ok(actor)
}

/// Reads all of a table's columns, so that a truncated table is rejected before any of it is inflated.
pub(super) fn columns<'a>(
    layout: Layout,
    rest: &mut &'a [u8],
) -> Result<Vec<Column<'a>>, DecodeError> {
    layout.read_columns(rest).collect()
}

/// Consumes a list of heads or dependencies.
pub(super) fn skip_hashes(rest: &mut &[u8]) -> Result<(), DecodeError> {
    skip_all(rest, |rest| take(rest, HASH_BYTES).map(drop))
}

/// Consumes a length-prefixed list.
fn skip_all<'a>(
    rest: &mut &'a [u8],
    mut one: impl FnMut(&mut &'a [u8]) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let count = unsigned(rest)?;
    if count > LIST_MAX {
        return Err(DecodeError::TooLarge("more actors or dependencies than allowed per chunk"));
    }
    (0..count).try_for_each(|_| one(rest))
}

//! Validates the Automerge chunks of a sync message or a saved document before Automerge reads them.
//!
//! A V1 message carries a list of change chunks. A V2 message carries one blob of concatenated chunks, which
//! may include whole documents.

mod body;
mod budget;
pub(crate) mod patches;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::sync::Message;
use automerge::{Automerge, Change, ChangeHash};
use thiserror::Error;

use crate::encoding::{field, take, unsigned};
use crate::error::DecodeError;
use crate::framing::{Chunk, ChunkType};
use crate::saved::SavedDocument;
use body::HASH_BYTES;
use budget::DecodeBudget;

pub use patches::check_patches_size;

const UNKNOWN_TYPE: DecodeError = DecodeError::Malformed("unknown chunk type");

/// Why bytes were rejected as Automerge chunks.
#[derive(Debug, Error)]
pub enum ChunkError {
    /// The framing is invalid.
    #[error("failed to split the message into chunks: {0}")]
    Framing(&'static str),
    /// A chunk's body is invalid.
    #[error("failed to decode a chunk: {0}")]
    Body(String),
    /// Decoding the chunks would take too much memory or time. The sender did nothing wrong, so this must
    /// be reported to an operator.
    #[error("the device's data exceeds a decoding limit: {0}")]
    TooLarge(&'static str),
}

impl ChunkError {
    /// Converts an error that was found while a chunk was measured, before anything was decoded.
    fn framing(error: DecodeError) -> Self {
        match error {
            DecodeError::Malformed(reason) => Self::Framing(reason),
            _ => error.into(),
        }
    }
}

impl From<DecodeError> for ChunkError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::TooLarge(reason) => Self::TooLarge(reason),
            _ => Self::Body(error.to_string()),
        }
    }
}

/// Returns the changes that a sync message carries.
pub fn changes_of(message: &Message) -> Result<Vec<Change>, ChunkError> {
    // A long history has its own limits, so a message may hold only one.
    if let [only] = message.changes.iter().collect::<Vec<_>>()[..]
        && let Some(changes) = long_history(only)?
    {
        return Ok(changes);
    }
    let mut budget = DecodeBudget::default();
    let mut found = Vec::new();
    for blob in message.changes.iter() {
        found.extend(changes(blob, &mut budget)?);
    }
    Ok(found)
}

/// Returns the changes of a saved document that Automerge would be slow to load, in causal order; `None` for any other
/// bytes.
pub fn long_history(saved: &[u8]) -> Result<Option<Vec<Change>>, ChunkError> {
    if heads(saved).is_none() {
        return Ok(None);
    }
    let saved = SavedDocument::read(saved).ok().filter(SavedDocument::is_slow_to_load);
    match saved.map(|saved| saved.changes()) {
        None | Some(Err(DecodeError::Unsupported(_))) => Ok(None),
        Some(changes) => Ok(Some(changes?)),
    }
}

/// Returns the changes of a valid saved document with at most `operations_max` operations, in causal order; `None` for
/// any other bytes.
pub fn small_history(saved: &[u8], operations_max: usize) -> Option<Vec<Change>> {
    take_charged(&mut &*saved, &mut DecodeBudget::of_rows(operations_max as u64)).ok()?;
    SavedDocument::read(saved).and_then(|saved| saved.changes()).ok()
}

/// Whether a valid sync message carries nothing but uncompressed changes, with at most `operations_max` operations.
pub fn has_few_operations(message: &[u8], operations_max: usize) -> bool {
    let Ok(message) = catch_panic(|| Message::decode(message)) else { return false };
    let mut budget = DecodeBudget::of_rows(operations_max as u64);
    message.changes.iter().all(|mut rest| {
        take_chunk(&mut rest).is_ok_and(|chunk| {
            chunk.kind == ChunkType::Change
                && rest.is_empty()
                && budget.charge_chunk(chunk.kind, chunk.body).is_ok()
        })
    })
}

/// Returns changes as consecutive chunks.
pub fn concatenated(changes: &[Change]) -> Vec<u8> {
    changes.iter().map(Change::raw_bytes).collect::<Vec<_>>().concat()
}

/// Returns the size of [`concatenated`].
pub fn total_bytes(changes: &[Change]) -> usize {
    changes.iter().map(|change| change.raw_bytes().len()).sum()
}

/// Returns the changes in `blob` in order of appearance. A document chunk's changes are in causal order.
fn changes(blob: &[u8], budget: &mut DecodeBudget) -> Result<Vec<Change>, ChunkError> {
    let mut found = Vec::new();
    let mut rest = blob;
    while !rest.is_empty() {
        let (chunk, body) = take_charged(&mut rest, budget)?;
        if let Some(body) = body {
            // Automerge gets the inflated chunk, so that the body isn't inflated twice.
            let inflated = chunk.with_inflated_body(&body);
            found.push(catch_panic(|| Change::try_from(inflated.as_slice()))?);
        } else if chunk.kind == ChunkType::Change {
            found.push(catch_panic(|| Change::try_from(chunk.bytes))?);
        } else {
            let document = catch_panic(|| Automerge::load(chunk.bytes))?;
            found.extend(document.get_changes(&[]));
        }
    }
    Ok(found)
}

/// Returns the heads of a saved document without loading it; `None` unless the bytes are a single
/// document chunk.
pub fn heads(mut saved: &[u8]) -> Option<Vec<ChangeHash>> {
    let chunk = Chunk::take(&mut saved).ok()?;
    if !chunk.is_document() || !saved.is_empty() {
        return None;
    }
    let mut body = chunk.body;
    for _ in 0..unsigned(&mut body).ok()? {
        field(&mut body).ok()?;
    }
    leading_hashes(body)
}

/// Returns the heads of a sync message, without decoding the rest. They follow the byte with its version.
pub fn announced_heads(message: &[u8]) -> Option<Vec<ChangeHash>> {
    leading_hashes(message.get(1..)?)
}

fn leading_hashes(mut body: &[u8]) -> Option<Vec<ChangeHash>> {
    let heads = unsigned(&mut body).ok()?;
    let heads = take(&mut body, heads.checked_mul(HASH_BYTES)?).ok()?;
    Some(heads.as_chunks().0.iter().copied().map(ChangeHash).collect())
}

/// Decodes the bytes of one journal event, which are concatenated change chunks.
pub fn stored_changes(mut stored: &[u8]) -> Result<Vec<Change>, ChunkError> {
    let mut changes = Vec::new();
    while !stored.is_empty() {
        let chunk = take_chunk(&mut stored)?;
        changes.push(catch_panic(|| Change::try_from(chunk.bytes))?);
    }
    Ok(changes)
}

/// Loads a saved document.
pub fn document(saved: &[u8]) -> Result<Automerge, ChunkError> {
    let mut budget = DecodeBudget::default();
    let mut rest = saved;
    while !rest.is_empty() {
        take_charged(&mut rest, &mut budget)?;
    }
    catch_panic(|| Automerge::load(saved))
}

/// Runs an Automerge read and turns a panic into an error. Automerge panics on some malformed
/// input.
pub fn catch_panic<T, E: Display>(read: impl FnOnce() -> Result<T, E>) -> Result<T, ChunkError> {
    let read = catch_unwind(AssertUnwindSafe(read))
        .map_err(|_| ChunkError::Body("Automerge panicked on the input".to_owned()))?;
    read.map_err(|error| ChunkError::Body(error.to_string()))
}

/// Splits the first chunk off `rest`, and charges it to the decoding budget. For a deflated change, also returns the
/// inflated body.
fn take_charged<'a>(
    rest: &mut &'a [u8],
    budget: &mut DecodeBudget,
) -> Result<(Chunk<'a>, Option<Vec<u8>>), ChunkError> {
    let chunk = take_chunk(rest)?;
    let inflated = if chunk.kind == ChunkType::CompressedChange {
        Some(budget.inflate(chunk.body).map_err(ChunkError::framing)?)
    } else {
        None
    };
    let body = inflated.as_deref().unwrap_or(chunk.body);
    budget.charge_chunk(chunk.kind, body).map_err(ChunkError::framing)?;
    Ok((chunk, inflated))
}

/// Splits the first chunk off `rest`, if it has a known type.
fn take_chunk<'a>(rest: &mut &'a [u8]) -> Result<Chunk<'a>, ChunkError> {
    let chunk = Chunk::try_take(rest).map_err(ChunkError::framing)?;
    let chunk = chunk.ok_or(ChunkError::Framing("missing magic bytes at the start of a chunk"))?;
    if chunk.kind == ChunkType::Unknown {
        return Err(ChunkError::framing(UNKNOWN_TYPE));
    }
    Ok(chunk)
}

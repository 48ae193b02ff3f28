//! Validates the Automerge chunks of a sync message or a saved document before Automerge reads them.
//!
//! A V1 message carries a list of change chunks. A V2 message carries one blob of concatenated chunks, which
//! may include whole documents. A chunk consists of 4 magic bytes, 4 checksum bytes, 1 type byte, the body's
//! length in LEB128, and the body. (Automerge binary format, “Chunk header”)

mod body;
mod budget;
mod columns;
pub(crate) mod patches;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::sync::Message;
use automerge::{Automerge, Change, ChangeHash};
use peat_gateway_materialized::{DecodeError, SavedDocument};
use thiserror::Error;

use budget::DecodeBudget;

const MAGIC: [u8; 4] = [0x85, 0x6f, 0x4a, 0x83];

/// The type of a chunk, from its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChunkType {
    Document,
    Change,
    /// A change whose body is deflated as a whole.
    CompressedChange,
    /// Several changes with common columns.
    Bundle,
}

impl ChunkType {
    fn parse(byte: u8) -> Result<Self, ChunkError> {
        match byte {
            0 => Ok(Self::Document),
            1 => Ok(Self::Change),
            2 => Ok(Self::CompressedChange),
            3 => Ok(Self::Bundle),
            _ => Err(ChunkError::Framing("unknown chunk type")),
        }
    }
}

/// Why bytes were rejected as Automerge chunks.
#[derive(Debug, Error)]
pub(crate) enum ChunkError {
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

impl From<DecodeError> for ChunkError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::TooLarge(reason) => Self::TooLarge(reason),
            _ => Self::Body(error.to_string()),
        }
    }
}

/// An Automerge chunk, split into its parts but not decoded.
struct Chunk<'a> {
    kind: ChunkType,
    /// The whole chunk, with its header.
    bytes: &'a [u8],
    checksum: &'a [u8],
    body: &'a [u8],
}

/// Returns the changes that a sync message carries.
pub(crate) fn changes_of(message: &Message) -> Result<Vec<Change>, ChunkError> {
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
pub(crate) fn long_history(saved: &[u8]) -> Result<Option<Vec<Change>>, ChunkError> {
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
pub(crate) fn small_history(saved: &[u8], operations_max: usize) -> Option<Vec<Change>> {
    take_chunk(&mut &*saved, &mut DecodeBudget::of_rows(operations_max as u64)).ok()?;
    SavedDocument::read(saved).and_then(|saved| saved.changes()).ok()
}

/// Whether a valid sync message carries nothing but uncompressed changes, with at most `operations_max` operations.
pub(crate) fn has_few_operations(message: &[u8], operations_max: usize) -> bool {
    let Ok(message) = catch_panic(|| Message::decode(message)) else { return false };
    let mut budget = DecodeBudget::of_rows(operations_max as u64);
    message.changes.iter().all(|blob| {
        split(blob).is_ok_and(|(chunk, rest)| {
            chunk.kind == ChunkType::Change
                && rest.is_empty()
                && budget.charge_chunk(chunk.kind, chunk.body).is_ok()
        })
    })
}

/// Returns changes as consecutive chunks.
pub(crate) fn concatenated(changes: &[Change]) -> Vec<u8> {
    changes.iter().map(Change::raw_bytes).collect::<Vec<_>>().concat()
}

/// Returns the size of [`concatenated`].
pub(crate) fn total_bytes(changes: &[Change]) -> usize {
    changes.iter().map(|change| change.raw_bytes().len()).sum()
}

/// Returns the changes in `blob` in order of appearance. A document chunk's changes are in causal order.
fn changes(blob: &[u8], budget: &mut DecodeBudget) -> Result<Vec<Change>, ChunkError> {
    let mut found = Vec::new();
    let mut rest = blob;
    while !rest.is_empty() {
        let (chunk, body) = take_chunk(&mut rest, budget)?;
        if let Some(body) = body {
            // Automerge gets the inflated chunk, so that the body isn't inflated twice.
            let inflated = inflated(chunk.checksum, &body)?;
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
pub(crate) fn heads(saved: &[u8]) -> Option<Vec<ChangeHash>> {
    let (chunk, rest) = split(saved).ok()?;
    if chunk.kind != ChunkType::Document || !rest.is_empty() {
        return None;
    }
    let mut body = chunk.body;
    for _ in 0..columns::unsigned(&mut body).ok()? {
        columns::field(&mut body).ok()?;
    }
    leading_hashes(body)
}

/// Returns the heads of a sync message, without decoding the rest. They follow the byte with its version.
pub(crate) fn announced_heads(message: &[u8]) -> Option<Vec<ChangeHash>> {
    leading_hashes(message.get(1..)?)
}

fn leading_hashes(mut body: &[u8]) -> Option<Vec<ChangeHash>> {
    let heads = columns::unsigned(&mut body).ok()?;
    let heads = columns::take(&mut body, heads.checked_mul(columns::HASH_BYTES)?).ok()?;
    heads.chunks_exact(columns::HASH_BYTES as usize).map(|hash| hash.try_into().ok()).collect()
}

/// Decodes the bytes of one journal event, which are concatenated change chunks.
pub(crate) fn stored_changes(mut stored: &[u8]) -> Result<Vec<Change>, ChunkError> {
    let mut changes = Vec::new();
    while !stored.is_empty() {
        let chunk;
        (chunk, stored) = split(stored)?;
        changes.push(catch_panic(|| Change::try_from(chunk.bytes))?);
    }
    Ok(changes)
}

/// Loads a saved document.
pub(crate) fn document(saved: &[u8]) -> Result<Automerge, ChunkError> {
    let mut budget = DecodeBudget::default();
    let mut rest = saved;
    while !rest.is_empty() {
        take_chunk(&mut rest, &mut budget)?;
    }
    catch_panic(|| Automerge::load(saved))
}

/// Runs an Automerge read and turns a panic into an error. Automerge panics on some malformed
/// input.
pub(crate) fn catch_panic<T, E: Display>(
    read: impl FnOnce() -> Result<T, E>,
) -> Result<T, ChunkError> {
    let read = catch_unwind(AssertUnwindSafe(read))
        .map_err(|_| ChunkError::Body("Automerge panicked on the input".to_owned()))?;
    read.map_err(|error| ChunkError::Body(error.to_string()))
}

/// Consumes the first chunk and charges it to the decoding budget. For a deflated change, also returns the
/// inflated body.
fn take_chunk<'a>(
    rest: &mut &'a [u8],
    budget: &mut DecodeBudget,
) -> Result<(Chunk<'a>, Option<Vec<u8>>), ChunkError> {
    let chunk;
    (chunk, *rest) = split(rest)?;
    let inflated = if chunk.kind == ChunkType::CompressedChange {
        Some(budget.inflate(chunk.body)?)
    } else {
        None
    };
    budget.charge_chunk(chunk.kind, inflated.as_deref().unwrap_or(chunk.body))?;
    Ok((chunk, inflated))
}

/// Returns the first chunk and the remaining bytes.
fn split(bytes: &[u8]) -> Result<(Chunk<'_>, &[u8]), ChunkError> {
    let mut rest = bytes;
    if columns::take(&mut rest, MAGIC.len() as u64)? != MAGIC {
        return Err(ChunkError::Framing("missing magic bytes at the start of a chunk"));
    }
    let checksum = columns::take(&mut rest, 4)?;
    let kind = ChunkType::parse(columns::take(&mut rest, 1)?[0])?;
    let body = columns::field(&mut rest)?;
    let bytes = &bytes[..bytes.len() - rest.len()];
    Ok((Chunk { kind, bytes, checksum, body }, rest))
}

/// Rebuilds a compressed change as an uncompressed chunk, which has the same checksum.
fn inflated(checksum: &[u8], body: &[u8]) -> Result<Vec<u8>, ChunkError> {
    let mut chunk = Vec::with_capacity(body.len() + 20);
    chunk.extend(MAGIC);
    chunk.extend(checksum);
    chunk.push(1);
    leb128::write::unsigned(&mut chunk, body.len() as u64)
        .map_err(|error| ChunkError::Body(error.to_string()))?;
    chunk.extend(body);
    Ok(chunk)
}

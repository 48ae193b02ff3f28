//! Splits stored bytes into Automerge chunks, and decodes their changes.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::{Automerge, Bundle, Change, ChangeHash};

use crate::error::DecodeError;
use crate::framing::{Chunk, ChunkType};
use crate::saved::SavedDocument;

/// Returns the changes of a stored base or change row, each once and after those of its dependencies that are
/// among them. The bytes are any number of Automerge chunks, such as a saved document or changes.
///
/// Change chunks are decoded without a limit, so don't pass bytes from a device that haven't been measured.
///
/// # Errors
/// The bytes are corrupt, too large or a checkpoint.
pub fn changes_of(stored: &[u8]) -> Result<Vec<Change>, DecodeError> {
    paced_changes_of(stored, &|| ())
}

/// Like [`changes_of`], and calls `pace` for each change and operation, so that the caller can let other work run.
///
/// # Errors
/// As for [`changes_of`].
pub fn paced_changes_of(stored: &[u8], pace: &dyn Fn()) -> Result<Vec<Change>, DecodeError> {
    let changes = decode_paced([stored], pace)?;
    let listed: HashSet<ChangeHash> =
        changes.iter().inspect(|_| pace()).map(Change::hash).collect();
    Ok(applicable_paced(changes, |hash| !listed.contains(hash), pace))
}

/// Returns the changes of some rows as they are stored.
pub(crate) fn decode<'a>(
    rows: impl IntoIterator<Item = &'a [u8]>,
) -> Result<Vec<Change>, DecodeError> {
    decode_paced(rows, &|| ())
}

fn decode_paced<'a>(
    rows: impl IntoIterator<Item = &'a [u8]>,
    pace: &dyn Fn(),
) -> Result<Vec<Change>, DecodeError> {
    let mut changes = Vec::new();
    for mut rest in rows {
        while !rest.is_empty() {
            pace();
            changes.append(&mut decode_chunk(&Chunk::take(&mut rest)?, pace)?);
        }
    }
    Ok(changes)
}

fn decode_chunk(chunk: &Chunk<'_>, pace: &dyn Fn()) -> Result<Vec<Change>, DecodeError> {
    let bytes = chunk.bytes;
    match chunk.kind {
        ChunkType::Document => {
            match SavedDocument::read(bytes).and_then(|all| all.paced_changes(pace)) {
                Err(DecodeError::Unsupported(_)) => Ok(load(bytes)?.get_changes(&[])),
                changes => changes,
            }
        }
        ChunkType::Bundle => guarded("a bundle of changes is invalid", || {
            Bundle::try_from(bytes).ok()?.to_changes().ok()
        }),
        _ => guarded("a change is invalid", || {
            let change = Change::try_from(bytes).ok()?;
            change.hash().0.starts_with(&chunk.checksum).then(|| vec![change])
        }),
    }
}

/// Returns the changes that Automerge would add to a document, in causal order: those that aren't held, that
/// aren't repeated, and whose dependencies are held or returned. Keeps an order that is already causal.
pub(crate) fn applicable(
    changes: Vec<Change>,
    is_held: impl Fn(&ChangeHash) -> bool,
) -> Vec<Change> {
    applicable_paced(changes, is_held, &|| ())
}

fn applicable_paced(
    changes: Vec<Change>,
    is_held: impl Fn(&ChangeHash) -> bool,
    pace: &dyn Fn(),
) -> Vec<Change> {
    let mut seen = HashSet::new();
    let new = changes.into_iter().filter(|one| !is_held(&one.hash()) && seen.insert(one.hash()));
    // Each change with the number of dependencies that it waits for.
    let mut waiting: Vec<(Option<Change>, usize)> = Vec::new();
    let mut dependents = HashMap::<ChangeHash, Vec<usize>>::new();
    let mut ready = BTreeSet::new();
    for (at, change) in new.enumerate() {
        pace();
        let missing = change.deps().iter().filter(|dep| !is_held(dep));
        let missing = missing.map(|dep| dependents.entry(*dep).or_default().push(at)).count();
        ready.extend((missing == 0).then_some(at));
        waiting.push((Some(change), missing));
    }
    let mut ordered = Vec::with_capacity(waiting.len());
    while let Some(change) = ready.pop_first().and_then(|at| waiting[at].0.take()) {
        pace();
        for at in dependents.remove(&change.hash()).unwrap_or_default() {
            waiting[at].1 -= 1;
            ready.extend((waiting[at].1 == 0).then_some(at));
        }
        ordered.push(change);
    }
    ordered
}

/// Loads chunks with Automerge, which is quadratic if each change has its own actor.
pub(crate) fn load(saved: &[u8]) -> Result<Automerge, DecodeError> {
    guarded("Automerge rejects the saved document", || Automerge::load(saved).ok())
}

/// Calls Automerge, which panics on some malformed input.
pub(crate) fn guarded<T>(
    failure: &'static str,
    call: impl FnOnce() -> Option<T>,
) -> Result<T, DecodeError> {
    catch_unwind(AssertUnwindSafe(call)).ok().flatten().ok_or(DecodeError::Malformed(failure))
}

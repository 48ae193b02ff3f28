//! Estimates the memory of a change's patches before Automerge builds them.
//!
//! Each patch contains the full path to the value that it changes. A hundred-byte change with deeply nested
//! objects can therefore produce many gigabytes of patches.

use std::collections::HashMap;

use automerge::{ActorId, Automerge, Change, ObjId, Prop, ReadDoc};

use super::ChunkError;
use super::body::ChangeBody;
use super::columns::{Run, Runs};

/// Maximum memory for one change's patches, in bytes. A change that exceeds it is rejected. A change that
/// inserts a million characters of text fits.
pub(super) const PATCHES_BYTES_MAX: u64 = 512 << 20;
/// The approximate memory of a patch without its path.
const PATCH_BYTES: u64 = 128;
/// The approximate memory of one step of a path without its key.
const STEP_BYTES: u64 = 128;

const OBJECT_ACTOR: u64 = 0x01;
const OBJECT_COUNTER: u64 = 0x02;
const ELEMENT_ACTOR: u64 = 0x11;
const ELEMENT_COUNTER: u64 = 0x13;
const KEY: u64 = 0x15;
const ACTION: u64 = 0x42;
/// The action that writes a scalar.
const SET: u64 = 1;

/// Checks that the patches of `change` fit the memory limit. `document` must contain its dependencies.
///
/// # Errors
/// The patches would take too much memory.
pub(crate) fn check_size(document: &Automerge, change: &Change) -> Result<(), ChunkError> {
    let (chunk, _) = super::split(change.raw_bytes())?;
    let body = ChangeBody::read(chunk.body)?;
    let mut objects = Rows::of(&body, OBJECT_ACTOR).zip(Rows::of(&body, OBJECT_COUNTER));
    let mut keys = Rows::of(&body, KEY);
    let mut element_actors = Rows::of(&body, ELEMENT_ACTOR);
    let mut element_steps = Rows::of(&body, ELEMENT_COUNTER);
    let mut element = 0_u64;
    let mut was_set = false;
    // Size in bytes of the path to each object, by actor and counter.
    let mut paths = HashMap::new();
    let mut bytes = 0_u64;
    let mut counter = body.first_operation;
    for run in Runs::new(ACTION, body.column(ACTION)) {
        let run = run?;
        for _ in 0..run.rows {
            let path = match objects.next() {
                Some((Ok(Some(actor)), Ok(Some(counter)))) => *paths
                    .entry((actor, counter))
                    .or_insert_with(|| path_bytes(document, &body, actor, counter)),
                _ => 0,
            };
            let key = keys.next().transpose()?.flatten().unwrap_or(0);
            let element_actor = element_actors.next().transpose()?.flatten();
            element =
                element.wrapping_add(element_steps.next().transpose()?.flatten().unwrap_or(0));
            // A character or value that follows the previous operation's extends that operation's patch.
            let is_set = run.value == Some(SET);
            let extends = std::mem::replace(&mut was_set, is_set)
                && is_set
                && element_actor == Some(0)
                && element.wrapping_add(1) == counter;
            bytes = bytes.saturating_add(PATCH_BYTES + if extends { 0 } else { path + key });
            if bytes > PATCHES_BYTES_MAX {
                return Err(ChunkError::TooLarge("more patches than allowed per change"));
            }
            if makes_object(run.value) {
                paths.insert((0, counter), path + STEP_BYTES + key);
            }
            counter = counter.saturating_add(1);
        }
    }
    Ok(())
}

/// Returns the size in bytes of the path to an existing object.
fn path_bytes(document: &Automerge, body: &ChangeBody<'_>, actor: u64, counter: u64) -> u64 {
    let actor = usize::try_from(actor).ok().and_then(|at| body.actors.get(at));
    let Some(actor) = actor else { return 0 };
    // The last number is only a hint for the actor's index in the document.
    let object = ObjId::Id(counter, ActorId::from(*actor), 0);
    let Ok(parents) = document.parents(&object) else { return 0 };
    let mut bytes = 0;
    for parent in parents {
        let key = if let Prop::Map(key) = &parent.prop { key.len() as u64 } else { 0 };
        bytes += STEP_BYTES + key;
        if bytes > PATCHES_BYTES_MAX {
            break;
        }
    }
    bytes
}

/// Whether an operation creates a map, list, text or table.
fn makes_object(action: Option<u64>) -> bool {
    matches!(action, Some(0 | 2 | 4 | 6))
}

/// A column's values, row by row.
struct Rows<'a> {
    runs: Runs<'a>,
    run: Run,
}

impl<'a> Rows<'a> {
    fn of(body: &ChangeBody<'a>, name: u64) -> Self {
        Self {
            runs: Runs::new(name, body.column(name)).signed(),
            run: Run { rows: 0, value: None },
        }
    }
}

impl Iterator for Rows<'_> {
    type Item = Result<Option<u64>, ChunkError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.run.rows == 0 {
            match self.runs.next()? {
                Ok(run) => self.run = run,
                Err(error) => return Some(Err(error)),
            }
        }
        self.run.rows -= 1;
        Some(Ok(self.run.value))
    }
}

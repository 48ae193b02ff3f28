//! Estimates the memory of a change's patches before Automerge builds them.
//!
//! Each patch contains the full path to the value that it changes. A hundred-byte change with deeply nested
//! objects can therefore produce many gigabytes of patches.

use std::collections::HashMap;

use automerge::{ActorId, Automerge, Change, ObjId, Prop, ReadDoc};

use super::ChunkError;
use super::body::ChangeBody;
use crate::columns::{
    ACTION, ACTION_PUT, KEY_ACTOR, KEY_COUNTER, KEY_STRING, OBJECT_ACTOR, OBJECT_COUNTER,
};
use crate::encoding::{field, signed, unsigned};
use crate::error::DecodeError;

/// Maximum memory for one change's patches, in bytes. A change that exceeds it is rejected. A change that
/// inserts a million characters of text fits.
const PATCHES_BYTES_MAX: u64 = 512 << 20;
/// The approximate memory of a patch without its path.
const PATCH_BYTES: u64 = 128;
/// The approximate memory of one step of a path without its key.
const STEP_BYTES: u64 = 128;

/// Checks that the patches of `change` fit the memory limit. `document` must contain its dependencies.
///
/// # Errors
/// The patches would take too much memory.
pub fn check_patches_size(document: &Automerge, change: &Change) -> Result<(), ChunkError> {
    let chunk = super::take_chunk(&mut change.raw_bytes())?;
    let body = ChangeBody::read(chunk.body).map_err(ChunkError::framing)?;
    check_operations(document, &body).map_err(ChunkError::framing)
}

fn check_operations(document: &Automerge, body: &ChangeBody<'_>) -> Result<(), DecodeError> {
    let mut actions = body.runs(ACTION, unsigned);
    let mut object_actors = body.runs(OBJECT_ACTOR, unsigned);
    let mut object_counters = body.runs(OBJECT_COUNTER, unsigned);
    let mut keys = body.runs(KEY_STRING, field);
    let mut element_actors = body.runs(KEY_ACTOR, unsigned);
    let mut element_steps = body.runs(KEY_COUNTER, signed);
    let mut element = 0_u64;
    let mut was_set = false;
    // Size in bytes of the path to each object, by actor and counter.
    let mut paths = HashMap::new();
    let mut bytes = 0_u64;
    let mut counter = body.first_operation;
    while let Some(run) = actions.next_run()? {
        for _ in 0..run.rows {
            let path = match object_actors.next()?.zip(object_counters.next()?) {
                Some((actor, counter)) => *paths
                    .entry((actor, counter))
                    .or_insert_with(|| path_bytes(document, body, actor, counter)),
                None => 0,
            };
            let key = keys.next()?.map_or(0, |key| key.len() as u64);
            let element_actor = element_actors.next()?;
            element = element.wrapping_add_signed(element_steps.next()?.unwrap_or(0));
            // A character or value that follows the previous operation's extends that operation's patch.
            let is_set = run.value == Some(ACTION_PUT);
            let extends = std::mem::replace(&mut was_set, is_set)
                && is_set
                && element_actor == Some(0)
                && element.wrapping_add(1) == counter;
            bytes = bytes.saturating_add(PATCH_BYTES + if extends { 0 } else { path + key });
            if bytes > PATCHES_BYTES_MAX {
                return Err(DecodeError::TooLarge("more patches than allowed per change"));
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

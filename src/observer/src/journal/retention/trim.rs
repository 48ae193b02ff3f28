//! Raises one document's floor, and replaces the history below it with a checkpoint.

use std::collections::HashSet;

use automerge::Change;
use peat_gateway_materialized::{self as materialized, changes_of};
use peat_gateway_state::command::{HISTORY_ROWS_MAX, TrimHistory, TrimmedBase};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::Document;
use peat_gateway_state::{Command, Reader, query};

use super::worker::Worker;
use crate::journal::Journal;
use crate::journal::compaction::{self, heads_of};
use crate::journal::maintenance::{MaintenanceError, Target, saved_form};

/// A step ends with the event that takes its changes above this size.
const STEP_BYTES_MAX: usize = 8 << 20;

/// Whether a floor that falls inside the base may split it.
///
/// The rest of the base becomes a single event, which can't be split again, and is several times larger than in a
/// saved form. So a base is split only for the highest floor that the document can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Split {
    Allowed,
    Deferred,
}

/// What to do next to reach a floor.
enum Step {
    Done,
    /// A trim needs a checkpoint first. It is verified against the heads, so the current state never depends on
    /// where a history from an older release was cut. It also ends compactions, which would keep moving the base
    /// ahead of the floor.
    Checkpoint,
    /// Sets this floor without trimming, so that the hashes of replaced histories can be forgotten.
    Mark(u64),
    Replace(NewBase),
}

struct NewBase {
    floor: u64,
    replaces: u64,
    heads: Vec<Hash32>,
    saved: Vec<u8>,
    remainder: Option<Vec<u8>>,
}

/// Raises a document's floor to `floor` in bounded steps. Doesn't forget the hashes below it.
pub(super) async fn trim<J: Journal>(
    worker: &mut Worker<J>,
    target: &Target,
    floor: u64,
    split: Split,
) -> Result<(), MaintenanceError> {
    let proposer = worker.proposer.clone();
    let mut has_checkpointed = false;
    loop {
        let step = worker.read(target, move |view, target| next_step(view, target, floor, split));
        let (reached, base) = match step.await? {
            Step::Done => return Ok(()),
            // A replacement has deleted the checkpoint.
            Step::Checkpoint if has_checkpointed => return Err(MaintenanceError::Stale),
            Step::Checkpoint => {
                has_checkpointed = true;
                worker.step(compaction::checkpoint(&proposer, target)).await?;
                continue;
            }
            Step::Mark(floor) => (floor, None),
            Step::Replace(NewBase { floor, replaces, heads, saved, remainder }) => {
                let saved = saved_form(&proposer, target, saved).await?;
                let remainder = match remainder {
                    Some(bytes) => Some(saved_form(&proposer, target, bytes).await?),
                    None => None,
                };
                (floor, Some(TrimmedBase { replaces, heads, saved, remainder }))
            }
        };
        let command = TrimHistory {
            fence: proposer.journal.fence(),
            org_id: target.org.clone(),
            app_id: target.app.clone(),
            document: target.document.clone(),
            floor: reached,
            base,
        };
        worker.propose(Command::TrimHistory(command)).await?;
        if reached == floor {
            return Ok(());
        }
    }
}

/// Returns a document's floor; 0 if it has none.
pub(super) fn floor_of(record: &Document) -> u64 {
    record.floor.as_ref().map_or(0, |floor| floor.sequence)
}

fn next_step(
    view: &dyn Reader,
    target: &Target,
    floor: u64,
    split: Split,
) -> Result<Step, MaintenanceError> {
    let record = target.record(view)?;
    if floor <= floor_of(&record) {
        return Ok(Step::Done);
    }
    if !record.has_history() {
        return Ok(Step::Mark(floor));
    }
    let has_checkpoint = record.checkpoint.is_some() || record.is_trimmed();
    if floor >= record.base_sequence {
        return if has_checkpoint {
            fold_events(view, target, &record, floor).map(Step::Replace)
        } else {
            Ok(Step::Checkpoint)
        };
    }
    // With any floor, replacements move the rows of their changes. So a document that is replaced too often to be
    // split doesn't need to be.
    if record.floor.is_none() && floor > 1 && !has_checkpoint && record.changes == 0 {
        return Ok(Step::Mark(1));
    }
    if has_checkpoint && split == Split::Deferred {
        return Ok(Step::Mark(floor));
    }
    let (trimmed, kept) = partition_base(view, target, floor)?;
    if trimmed.is_empty() || kept.is_empty() {
        return Ok(Step::Mark(floor));
    }
    if !has_checkpoint {
        return Ok(Step::Checkpoint);
    }
    let state = materialized::Document::load(&[], trimmed.iter().map(Change::raw_bytes))?;
    Ok(Step::Replace(NewBase {
        floor,
        replaces: record.base_sequence,
        heads: heads_of(&state),
        saved: state.to_checkpoint(),
        remainder: Some(kept.iter().flat_map(Change::raw_bytes).copied().collect()),
    }))
}

/// Applies the events after the base to it, up to `floor` or the limits of one step.
fn fold_events(
    view: &dyn Reader,
    target: &Target,
    record: &Document,
    mut floor: u64,
) -> Result<NewBase, MaintenanceError> {
    let Target { org, app, document } = target;
    let mut events = Vec::new();
    let mut bytes = 0;
    query::scan_changes(view, (org, app), document, 0, &mut |sequence, change| {
        if sequence > floor {
            return false;
        }
        bytes += change.bytes.len();
        events.push((sequence, change.bytes));
        if bytes > STEP_BYTES_MAX || events.len() == HISTORY_ROWS_MAX {
            floor = sequence;
        }
        true
    })?;
    // If the floor passes the checkpoint, the new base takes its place, so it has to build on it.
    let (start, through) = match record.checkpoint.filter(|old| old.through <= floor) {
        Some(old) => (query::document_checkpoint(view, org, app, document)?, old.through),
        None => (query::document_base(view, org, app, document)?, record.base_sequence),
    };
    let later = events.iter().filter(|(sequence, _)| *sequence > through);
    let state = materialized::Document::load(&start, later.map(|(_, bytes)| &bytes[..]))?;
    Ok(NewBase {
        floor,
        replaces: record.base_sequence,
        heads: heads_of(&state),
        saved: state.to_checkpoint(),
        remainder: None,
    })
}

/// Splits the base into the changes that were stored by `floor`, like all their ancestors, and the others.
fn partition_base(
    view: &dyn Reader,
    Target { org, app, document }: &Target,
    floor: u64,
) -> Result<(Vec<Change>, Vec<Change>), MaintenanceError> {
    let mut trimmed = Vec::new();
    let mut kept = Vec::new();
    let mut hashes = HashSet::new();
    for change in changes_of(&query::document_base(view, org, app, document)?)? {
        let is_trimmed = change.deps().iter().all(|dep| hashes.contains(dep))
            && query::change_sequence(view, org, app, document, &Hash32(change.hash().0))?
                .is_some_and(|sequence| sequence <= floor);
        if is_trimmed {
            hashes.insert(change.hash());
            trimmed.push(change);
        } else {
            kept.push(change);
        }
    }
    Ok((trimmed, kept))
}

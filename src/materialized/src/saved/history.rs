//! Reads a saved document's table of changes, which is in causal order and has no hashes.

use std::ops::Range;

use super::operations::actor_index;
use crate::columns::{Table, required};
use crate::encoding::take;
use crate::error::DecodeError;

/// Maximum number of changes in a saved document, each of which takes about 100 bytes of memory. A larger
/// document is rejected.
const CHANGES_MAX: usize = 2 << 20;
/// Maximum total number of dependencies in a saved document.
const DEPENDENCIES_MAX: usize = 4 * CHANGES_MAX;

const ACTOR: u64 = 0x01;
const SEQ: u64 = 0x03;
const COUNTER_MAX: u64 = 0x13;
const TIME: u64 = 0x23;
const MESSAGE: u64 = 0x35;
const DEPENDENCY_COUNT: u64 = 0x40;
const DEPENDENCY: u64 = 0x43;
const EXTRA_META: u64 = 0x56;
const EXTRA: u64 = 0x57;

/// Returns the number of changes in a table.
pub(super) fn count(table: &Table<'_>) -> usize {
    usize::try_from(table.numbers(ACTOR).rows()).unwrap_or(usize::MAX)
}

/// A change without its operations.
pub(super) struct Summary<'a> {
    pub(super) actor: usize,
    pub(super) seq: u64,
    /// The actor's operations with counters in this range belong to the change.
    pub(super) counters: Range<u64>,
    pub(super) time: i64,
    pub(super) message: &'a [u8],
    pub(super) extra: &'a [u8],
    dependencies: Range<usize>,
}

/// The graph of a document's changes, which are identified by their indexes.
pub(super) struct History<'a> {
    pub(super) changes: Vec<Summary<'a>>,
    dependencies: Vec<usize>,
}

impl<'a> History<'a> {
    pub(super) fn read(table: &'a Table<'_>, actors: usize) -> Result<Self, DecodeError> {
        let mut authors = table.numbers(ACTOR);
        let mut seqs = table.deltas(SEQ);
        let mut counters = table.deltas(COUNTER_MAX);
        let mut times = table.deltas(TIME);
        let mut counts = table.numbers(DEPENDENCY_COUNT);
        let mut indexes = table.deltas(DEPENDENCY);
        let mut metas = table.numbers(EXTRA_META);
        let mut extras = table.bytes(EXTRA);
        let mut messages = table.strings(MESSAGE);
        // Every actor has made a change, and most devices use each actor only once.
        let mut changes = Vec::with_capacity(actors);
        let mut dependencies = Vec::with_capacity(actors);
        // Each actor's latest sequence number, and the counter after its latest operation.
        let mut latest = vec![(0, 1); actors];
        while !authors.is_exhausted() {
            let first = dependencies.len();
            let count = counts.next()?.unwrap_or(0);
            if changes.len() == CHANGES_MAX || count > (DEPENDENCIES_MAX - first) as u64 {
                return Err(DecodeError::TooLarge("too many changes"));
            }
            for _ in 0..count {
                let index = usize::try_from(required(indexes.next()?)?).ok();
                let index = index.filter(|index| *index < changes.len());
                dependencies.push(index.ok_or(DecodeError::Malformed("a dependency is unknown"))?);
            }
            let actor = actor_index(authors.next()?, actors)?;
            let seq = required(seqs.next()?)?;
            let end = required(counters.next()?)? + 1;
            let (previous, start) = std::mem::replace(&mut latest[actor], (seq, end));
            if seq != previous + 1 || end < start {
                return Err(DecodeError::Malformed("an actor's changes are not in order"));
            }
            changes.push(Summary {
                actor,
                seq,
                counters: start..end,
                time: times.next_signed()?.unwrap_or(0),
                message: messages.next()?.unwrap_or_default(),
                extra: take(&mut extras, metas.next()?.unwrap_or(0) >> 4)?,
                dependencies: first..dependencies.len(),
            });
        }
        Ok(Self { changes, dependencies })
    }

    /// Returns the indexes of a change's dependencies, which are all lower than its own.
    pub(super) fn dependencies(&self, change: usize) -> &[usize] {
        &self.dependencies[self.changes[change].dependencies.clone()]
    }

    /// Returns the changes that no change depends on, in ascending order.
    pub(super) fn heads(&self) -> Vec<usize> {
        let mut is_head = vec![true; self.changes.len()];
        self.dependencies.iter().for_each(|change| is_head[*change] = false);
        (0..self.changes.len()).filter(|change| is_head[*change]).collect()
    }

    /// Returns the changes that are neither among `known` nor their ancestors, in ascending order.
    pub(super) fn after(&self, known: impl Iterator<Item = usize>) -> Vec<usize> {
        let mut is_known = vec![false; self.changes.len()];
        known.for_each(|change| is_known[change] = true);
        for change in (0..self.changes.len()).rev() {
            if is_known[change] {
                self.dependencies(change).iter().for_each(|other| is_known[*other] = true);
            }
        }
        (0..self.changes.len()).filter(|change| !is_known[*change]).collect()
    }
}

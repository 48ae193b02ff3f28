//! Replays a long history, which Automerge would load too slowly, one stored change at a time.
//!
//! ```text
//!  base (empty, saved changes, or the state at the floor) ──── rows ────► checkpoint ──── rows ────► newest
//!  └ since_base                                                          └ since_checkpoint
//! ```

use std::collections::{HashMap, HashSet, VecDeque};

use automerge::{Change, ChangeHash};
use peat_gateway_materialized::{Document, paced_changes_of};
use peat_gateway_state::query;

use super::LoadedDocument;
use crate::error::{Error, REPLAY_CHANGES_MAX};
use crate::pace::Pace;

/// Maximum number of changes that fields are traced through. A field last changed earlier has no `change`.
const TRACED_CHANGES_MAX: usize = 16 << 10;
/// Maximum total size of the changes that fields are traced through.
const TRACED_BYTES_MAX: usize = 32 << 20;
/// Number of events before the checkpoint that fields are traced through, if the whole history is too long.
const TRACED_BEFORE_CHECKPOINT: u64 = 1024;

/// A stored state and the changes after it.
pub(super) struct Timeline<'l> {
    loaded: &'l LoadedDocument<'l>,
    base: Vec<u8>,
    /// The document sequence after which the rows start.
    pub(super) after: u64,
    /// The number of changes before the first one, which can't be replayed.
    pub(super) skipped: usize,
}

/// The last changes that lead to a version.
pub(super) struct Trace {
    /// The state before `changes[applied..]`.
    pub(super) start: Document,
    /// In causal order.
    pub(super) changes: VecDeque<Change>,
    /// The number of leading changes that `start` already includes.
    pub(super) applied: usize,
    bytes: usize,
}

impl LoadedDocument<'_> {
    /// Returns the whole retained history.
    pub(super) fn since_base(&self) -> Result<Timeline<'_>, Error> {
        let base = query::document_base(self.reader, &self.org, &self.app, &self.key)?;
        Timeline::new(self, base, self.record.base_sequence)
    }

    /// Returns the history after the checkpoint; `None` if there is no checkpoint.
    pub(super) fn since_checkpoint(&self) -> Result<Option<Timeline<'_>>, Error> {
        let Some(checkpoint) = self.record.checkpoint else { return Ok(None) };
        let org = &self.org;
        let app = &self.app;
        let base = query::document_checkpoint(self.reader, org, app, &self.key)?;
        Timeline::new(self, base, checkpoint.through).map(Some)
    }

    /// Returns the last changes that lead to `heads`, or to the current version if `heads` is empty. Fails
    /// if the version is unknown, or lacks a change that has been trimmed.
    pub(super) fn trace(&self, heads: &[ChangeHash], with_fields: bool) -> Result<Trace, Error> {
        // Fields are traced through the whole retained history if that is cheap.
        let is_short = self.change_count().saturating_sub(self.trimmed_changes)
            <= TRACED_CHANGES_MAX
            && self.record.bytes <= TRACED_BYTES_MAX as u64;
        if !(with_fields && is_short)
            && let Some(timeline) = self.since_checkpoint()?
        {
            let mut trace = Trace::new(timeline.start()?);
            if with_fields {
                timeline.add_preceding(&mut trace)?;
            }
            if let Some(trace) = timeline.extend(trace, heads)? {
                return Ok(trace);
            }
        }
        let timeline = self.since_base()?;
        let trace = timeline.extend(Trace::new(timeline.start()?), heads)?;
        trace.ok_or_else(|| self.unknown_version(heads))
    }

    /// Visits the changes in the rows of the events after `after`, each with its event's sequence.
    fn scan(
        &self,
        after: u64,
        mut visit: impl FnMut(u64, Change) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let formation = (&self.org, &self.app);
        let mut proceeds = Ok(true);
        query::scan_changes(self.reader, formation, &self.key, after + 1, &mut |sequence, row| {
            proceeds = visit_chunks(&row.bytes, self.pace, |change| visit(sequence, change));
            matches!(proceeds, Ok(true))
        })?;
        proceeds.map(drop)
    }
}

impl<'l> Timeline<'l> {
    fn new(loaded: &'l LoadedDocument<'l>, base: Vec<u8>, after: u64) -> Result<Self, Error> {
        Ok(Self { loaded, skipped: changes_before(&base)?, base, after })
    }

    /// Returns the state before the first change.
    pub(super) fn start(&self) -> Result<Document, Error> {
        if Document::is_checkpoint(&self.base) {
            Document::from_checkpoint(&self.base).map_err(Error::internal)
        } else {
            Ok(Document::default())
        }
    }

    /// Visits each change once and in causal order, until `visit` returns `false`.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(Change) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let is_whole = !Document::is_checkpoint(&self.base);
        // Earlier releases may have stored a change twice, or before one of its dependencies.
        let mut seen = HashSet::new();
        let mut waiting = HashMap::<ChangeHash, Vec<Change>>::new();
        let mut offer = |change: Change| {
            let mut ready = vec![change];
            while let Some(change) = ready.pop() {
                if let Some(dep) = change.deps().iter().find(|dep| is_whole && !seen.contains(*dep))
                {
                    waiting.entry(*dep).or_default().push(change);
                } else if seen.len() == REPLAY_CHANGES_MAX {
                    return Err(Error::HistoryTooLong);
                } else if seen.insert(change.hash()) {
                    ready.extend(waiting.remove(&change.hash()).into_iter().flatten().rev());
                    if !visit(change)? {
                        return Ok(false);
                    }
                }
            }
            Ok(true)
        };
        if is_whole && !visit_chunks(&self.base, self.loaded.pace, &mut offer)? {
            return Ok(());
        }
        self.loaded.scan(self.after, |_, change| offer(change))
    }

    /// Adds the last changes before the start to an empty trace.
    fn add_preceding(&self, trace: &mut Trace) -> Result<(), Error> {
        self.loaded.scan(self.after.saturating_sub(TRACED_BEFORE_CHECKPOINT), |sequence, change| {
            if sequence <= self.after {
                trace.applied += 1;
                trace.push(change)?;
            }
            Ok(sequence <= self.after)
        })
    }

    /// Adds the changes that lead to `heads`, or all changes if `heads` is empty. Returns `None` if the version is
    /// unknown, or doesn't include the start.
    fn extend(&self, mut trace: Trace, heads: &[ChangeHash]) -> Result<Option<Trace>, Error> {
        if heads.is_empty() {
            self.for_each(|change| trace.push(change).map(|()| true))?;
            return Ok(Some(trace));
        }
        let Some(mut included) = self.ancestry(&trace.start, heads)? else { return Ok(None) };
        self.for_each(|change| {
            if included.pop() == Some(true) {
                trace.push(change)?;
            }
            Ok(!included.is_empty())
        })?;
        Ok(Some(trace))
    }

    /// Returns, from the last of `heads` back to the first change, whether each is one of `heads` or an ancestor.
    fn ancestry(&self, start: &Document, heads: &[ChangeHash]) -> Result<Option<Vec<bool>>, Error> {
        let mut needed: HashSet<ChangeHash> = heads.iter().copied().collect();
        let mut missing = needed.clone();
        let mut graph = Vec::new();
        for head in start.heads() {
            missing.remove(&head.hash);
        }
        self.for_each(|change| {
            missing.remove(&change.hash());
            graph.push((change.hash(), change.deps().to_vec()));
            Ok(!missing.is_empty())
        })?;
        let mut included = Vec::with_capacity(graph.len());
        for (hash, deps) in graph.into_iter().rev() {
            let is_needed = needed.remove(&hash);
            needed.extend(deps.into_iter().filter(|_| is_needed));
            included.push(is_needed);
        }
        let includes_start = start.heads().iter().all(|head| needed.contains(&head.hash));
        Ok((missing.is_empty() && includes_start).then_some(included))
    }
}

impl Trace {
    fn new(start: Document) -> Self {
        Self { start, changes: VecDeque::new(), applied: 0, bytes: 0 }
    }

    /// Returns the version that the changes lead to.
    pub(super) fn end(&self) -> Result<Document, Error> {
        let mut document = self.start.clone();
        for change in self.changes.iter().skip(self.applied) {
            document.apply(change).map_err(Error::internal)?;
        }
        Ok(document)
    }

    /// Appends a change, and moves the start past the oldest ones that exceed the limits.
    fn push(&mut self, change: Change) -> Result<(), Error> {
        self.bytes += change.raw_bytes().len();
        self.changes.push_back(change);
        while (self.changes.len() > TRACED_CHANGES_MAX || self.bytes > TRACED_BYTES_MAX)
            && let Some(oldest) = self.changes.pop_front()
        {
            self.bytes -= oldest.raw_bytes().len();
            match self.applied.checked_sub(1) {
                Some(applied) => self.applied = applied,
                None => self.start.apply(&oldest).map_err(Error::internal)?,
            }
        }
        Ok(())
    }
}

/// Returns the number of changes that a stored base includes only as state.
pub(super) fn changes_before(base: &[u8]) -> Result<usize, Error> {
    if !Document::is_checkpoint(base) {
        return Ok(0);
    }
    let count = Document::checkpoint_change_count(base).map_err(Error::internal)?;
    usize::try_from(count).map_err(Error::internal)
}

/// Visits the changes in stored bytes. Returns `false` as soon as `visit` does.
fn visit_chunks(
    stored: &[u8],
    pace: Pace<'_>,
    mut visit: impl FnMut(Change) -> Result<bool, Error>,
) -> Result<bool, Error> {
    // Decoding can't be canceled, so the first change reports that.
    let changes = paced_changes_of(stored, &|| drop(pace()));
    for change in changes.map_err(Error::internal)? {
        pace()?;
        if !visit(change)? {
            return Ok(false);
        }
    }
    Ok(true)
}

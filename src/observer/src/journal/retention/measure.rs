//! Measures documents. Index rows are keyed by hash, so their sizes and ages are known only from a full scan.
//! A scan is repeated only after the index has grown by a fixed share, which keeps the cost per change constant.

use std::collections::{BTreeSet, VecDeque};

use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::record::{Document, EVENTS_KEPT};
use peat_gateway_state::{Reader, Space, keys, query};

use super::SCAN_ROWS_MAX;
use super::trim::floor_of;
use super::worker::Worker;
use crate::journal::Journal;
use crate::journal::maintenance::{MaintenanceError, Target};

/// An index is scanned again once it may have grown by one part in this many.
pub(super) const RESCAN_DIVISOR: u64 = 8;
/// Assumed number of stored bytes per change, for estimating how many changes a large event added.
const CHANGE_BYTES: u64 = 128;
/// Size of a stored event's sequence, hash and framing, beyond the key of its document.
const EVENT_OVERHEAD_BYTES: u64 = 46;
/// A restore leaves a gap of at least this many sequences.
const GAP_SEQUENCES_MIN: u64 = 1_000_000;
/// The cost of starting a scan, in rows.
const SEEK_ROWS: usize = 16;

/// The result of scanning a document's change index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct IndexSummary {
    pub rows: u64,
    bytes: u64,
    /// The earliest arrival, apart from heads at or below the floor, which are kept regardless of their age.
    pub oldest_at: Option<u64>,
    /// The earliest arrival above the floor, or else the time of the document's newest event.
    pub oldest_above_floor_at: u64,
    /// The lowest sequence above the floor, or else the next one.
    first_above_floor: u64,
    /// The document's newest event and size at the time of the scan.
    document_sequence: u64,
    document_bytes: u64,
}

impl IndexSummary {
    /// Whether the summary is still close enough for the document as it is now.
    pub(super) fn describes(&self, record: &Document) -> bool {
        let Some(events) = record.document_sequence.checked_sub(self.document_sequence) else {
            return false;
        };
        let changes = record.bytes.saturating_sub(self.document_bytes) / CHANGE_BYTES;
        events.max(changes) <= self.rows / RESCAN_DIVISOR
    }

    /// Estimates the index's current size.
    pub(super) fn current_bytes(&self, record: &Document) -> u64 {
        let events = record.document_sequence.saturating_sub(self.document_sequence);
        self.bytes + events * self.bytes.checked_div(self.rows).unwrap_or_default()
    }
}

/// A document with the summary of its index.
pub(super) struct Measured {
    pub target: Target,
    pub record: Document,
    pub index: IndexSummary,
}

impl Measured {
    /// Returns the size of a deleted document's row in the queue of deletions.
    pub(super) fn queue_bytes(&self) -> u64 {
        let Target { org, app, document } = &self.target;
        let bytes = || {
            keys::deletion(org, app, 0).len() + peat_gateway_state::codec::encode(document).len()
        };
        self.record.deleted.then(bytes).unwrap_or(0) as u64
    }

    /// Returns the size of everything that is stored for the document, before compression.
    pub(super) fn bytes(&self) -> u64 {
        let Target { org, app, document } = &self.target;
        let record = &self.record;
        let key_bytes = keys::document(org, app, document).len() as u64;
        record.bytes
            + record.changes * (key_bytes + EVENT_OVERHEAD_BYTES)
            + record.checkpoint.map_or(0, |checkpoint| checkpoint.bytes)
            + record.replaced_bytes.unwrap_or_default()
            + self.index.current_bytes(record)
    }

    /// Returns the highest floor that retention may set.
    pub(super) fn floor_max(&self) -> u64 {
        self.record.document_sequence.saturating_sub(EVENTS_KEPT)
    }

    /// Returns the number of events that retention may still trim.
    pub(super) fn trimmable_events(&self) -> u64 {
        match self.floor_max().saturating_sub(self.floor()) {
            sequences @ GAP_SEQUENCES_MIN.. => {
                sequences.min(self.record.changes.max(self.index.rows))
            }
            events => events,
        }
    }

    /// Returns the floor, or the end of a gap in the sequences that directly follows it.
    pub(super) fn floor(&self) -> u64 {
        let floor = floor_of(&self.record);
        let gap_end = self.index.first_above_floor.saturating_sub(1);
        if gap_end.saturating_sub(floor) >= GAP_SEQUENCES_MIN { gap_end } else { floor }
    }
}

/// A scan of one document's index, which may take several steps.
pub(super) struct IndexScan {
    pub measured: Measured,
    /// Whether rows at or below the floor remain, as after a failover between a trim and the forgetting.
    pub has_leftovers: bool,
    /// Changes that arrived before this Unix time in ms have expired.
    cutoff: u64,
    last_expired: u64,
    first_unexpired: u64,
    pinned: BTreeSet<Hash32>,
    after: Option<Hash32>,
}

impl IndexScan {
    pub(super) fn new(target: Target, record: Document, cutoff: u64) -> Self {
        let index = IndexSummary {
            oldest_above_floor_at: record.last_modified,
            first_above_floor: record.document_sequence + 1,
            document_sequence: record.document_sequence,
            document_bytes: record.bytes,
            ..IndexSummary::default()
        };
        Self {
            pinned: record.pinned_hashes(),
            measured: Measured { target, record, index },
            has_leftovers: false,
            cutoff,
            last_expired: 0,
            first_unexpired: u64::MAX,
            after: None,
        }
    }

    /// Returns the sequence up to which all events have expired. An event without an arrival counts as being as
    /// old as the next one that has an arrival.
    pub(super) fn expired_through(&self) -> u64 {
        let record = &self.measured.record;
        if record.last_modified < self.cutoff {
            record.document_sequence
        } else {
            // A restored change keeps its arrival, so an expired row can follow an unexpired one.
            self.last_expired.min(self.first_unexpired.saturating_sub(1))
        }
    }

    /// Scans at most `budget` rows, and subtracts them from it. Returns whether the scan is complete.
    fn advance(&mut self, view: &dyn Reader, budget: &mut usize) -> Result<bool, MaintenanceError> {
        let Measured { target, record, index } = &mut self.measured;
        let floor = floor_of(record);
        let after = self.after.take();
        *budget = budget.saturating_sub(SEEK_ROWS);
        let formation = target.formation();
        let document = &target.document;
        query::scan_change_index(view, formation, document, after.as_ref(), &mut |row| {
            *budget = budget.saturating_sub(1);
            self.after = (*budget == 0).then_some(row.hash);
            // A newer row is counted by the estimate for the events since the scan.
            if row.sequence > record.document_sequence {
                return *budget > 0;
            }
            if row.sequence > floor {
                index.first_above_floor = index.first_above_floor.min(row.sequence);
            }
            index.rows += 1;
            index.bytes += row.bytes;
            let is_kept = row.sequence <= floor && self.pinned.contains(&row.hash);
            self.has_leftovers |= row.sequence <= floor && !is_kept;
            if let Some(at) = row.arrived_at.filter(|_| !is_kept) {
                index.oldest_at = Some(index.oldest_at.map_or(at, |oldest| oldest.min(at)));
                if row.sequence > floor {
                    index.oldest_above_floor_at = index.oldest_above_floor_at.min(at);
                    if at < self.cutoff {
                        self.last_expired = self.last_expired.max(row.sequence);
                    } else {
                        self.first_unexpired = self.first_unexpired.min(row.sequence);
                    }
                }
            }
            *budget > 0
        })?;
        Ok(self.after.is_none())
    }
}

/// Completes scans in steps of a bounded number of rows. Small documents share a step.
pub(super) async fn complete<J: Journal>(
    worker: &mut Worker<J>,
    scans: Vec<IndexScan>,
) -> Result<Vec<IndexScan>, MaintenanceError> {
    let mut pending = VecDeque::from(scans);
    let mut done = Vec::new();
    while !pending.is_empty() {
        let step = worker.read(&(), move |view, ()| {
            let mut budget = SCAN_ROWS_MAX;
            while budget > 0
                && let Some(mut scan) = pending.pop_front()
            {
                if scan.advance(view, &mut budget)? {
                    done.push(scan)
                } else {
                    pending.push_front(scan)
                }
            }
            Ok((pending, done))
        });
        (pending, done) = step.await?;
    }
    Ok(done)
}

/// Reads a document's head record again, and scans its index.
pub(super) async fn rescan<J: Journal>(
    worker: &mut Worker<J>,
    target: &Target,
    cutoff: u64,
) -> Result<IndexScan, MaintenanceError> {
    let record = worker.read(target, |view, target| target.record(view)).await?;
    let scan = IndexScan::new(target.clone(), record, cutoff);
    complete(worker, vec![scan]).await?.pop().ok_or(MaintenanceError::Stale)
}

/// The size of an organization's event index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EventIndexSize {
    rows: u64,
    pub bytes: u64,
    /// The caller's count of events and forgotten changes at the time of the scan.
    activity: u64,
}

impl EventIndexSize {
    /// Scans the index again if it may have changed noticeably. `activity` counts the events and the forgotten
    /// changes, each of which adds or deletes at most one row.
    pub(super) async fn refresh<J: Journal>(
        &mut self,
        worker: &mut Worker<J>,
        activity: u64,
    ) -> Result<(), MaintenanceError> {
        if activity.abs_diff(self.activity) <= self.rows / RESCAN_DIVISOR {
            return Ok(());
        }
        let org: OrgId = worker.proposer.org.clone();
        let mut size = Self { activity, ..Self::default() };
        let mut left = Some(keys::organization_range(&org));
        while let Some(range) = left {
            let step = worker.read(&(), move |view, ()| {
                let mut budget = SCAN_ROWS_MAX;
                let mut left = None;
                view.scan(Space::EventIndex, &range.0, &range.1, false, &mut |key, value| {
                    size.rows += 1;
                    size.bytes += (key.len() + value.len()) as u64;
                    budget -= 1;
                    left = (budget == 0).then(|| keys::after(range.clone(), key));
                    budget > 0
                })?;
                Ok((size, left))
            });
            (size, left) = step.await?;
        }
        *self = size;
        Ok(())
    }
}

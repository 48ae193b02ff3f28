//! Deletes the index rows below one document's floor.

use std::collections::HashSet;

use peat_gateway_materialized::changes_of;
use peat_gateway_state::command::ForgetChanges;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{Document, Floor};
use peat_gateway_state::{Command, Reader, query};

use super::SCAN_ROWS_MAX;
use super::worker::Worker;
use crate::journal::Journal;
use crate::journal::maintenance::{MaintenanceError, Target};

/// Maximum number of hashes per command. Live changes wait while a command is applied, and each hash takes
/// three lookups.
const HASHES_MAX: usize = 1024;
/// Maximum number of stored events that one step decodes.
const EVENTS_MAX: usize = 4096;

/// The hashes that must keep their index rows although the rows are at or below the floor.
#[derive(Clone, Default)]
struct Retained {
    floor: u64,
    hashes: HashSet<Hash32>,
    /// The base that the document had when the search began.
    base_sequence: u64,
    /// The next stored event to search; `None` when the search is complete.
    next: Option<u64>,
}

/// Forgets every change at or below the floor that the document no longer contains. Returns their number.
pub(super) async fn forget<J: Journal>(
    worker: &mut Worker<J>,
    target: &Target,
) -> Result<u64, MaintenanceError> {
    let mut retained = worker.read(target, Retained::begin).await?;
    while retained.next.is_some() {
        retained = worker.read(target, move |view, target| retained.resume(view, target)).await?;
    }
    // From here on, `apply` protects a change that the document regains, by moving its row above the floor.
    let mut after = None;
    let mut forgotten = 0;
    loop {
        let page = worker.read(target, move |view, target| {
            let (hashes, last) = retained.forgettable(view, target, after)?;
            Ok((retained, hashes, last))
        });
        let hashes;
        (retained, hashes, after) = page.await?;
        if !hashes.is_empty() {
            forgotten += hashes.len() as u64;
            let command = ForgetChanges {
                fence: worker.proposer.journal.fence(),
                org_id: target.org.clone(),
                app_id: target.app.clone(),
                document: target.document.clone(),
                through: retained.floor,
                hashes,
            };
            worker.propose(Command::ForgetChanges(command)).await?;
        }
        if after.is_none() {
            return Ok(forgotten);
        }
    }
}

impl Retained {
    /// Searches the base, and the first stored events in the same view.
    fn begin(view: &dyn Reader, target: &Target) -> Result<Self, MaintenanceError> {
        let record = target.record(view)?;
        let mut retained = Self {
            floor: floor(&record)?.sequence,
            hashes: record.pinned_hashes().into_iter().collect(),
            base_sequence: record.base_sequence,
            next: Some(0),
        };
        if !record.is_trimmed() {
            let base = query::document_base(view, &target.org, &target.app, &target.document)?;
            retained.hashes.extend(changes_of(&base)?.iter().map(|change| Hash32(change.hash().0)));
        }
        retained.resume(view, target)
    }

    /// Searches the next events that may have restored a change without moving its row.
    fn resume(mut self, view: &dyn Reader, target: &Target) -> Result<Self, MaintenanceError> {
        let Target { org, app, document } = target;
        let record = target.record(view)?;
        // A compaction would have moved events that are still to be searched into the base.
        if record.base_sequence != self.base_sequence {
            return Err(MaintenanceError::Stale);
        }
        let last = floor(&record)?.exact_after;
        let from = self.next.take().unwrap_or_default();
        let mut events = Vec::new();
        query::scan_changes(view, (org, app), document, from, &mut |sequence, event| {
            if sequence <= last && events.len() == EVENTS_MAX {
                self.next = Some(sequence);
            } else if sequence <= last {
                events.push(event);
            }
            sequence <= last && self.next.is_none()
        })?;
        for event in events {
            let changes = changes_of(&event.bytes)?;
            // An event that is named after its change added that change's row, so the row is above the floor.
            let hashes = changes.iter().map(|change| Hash32(change.hash().0));
            for hash in hashes.filter(|hash| *hash != event.hash) {
                let sequence = query::change_sequence(view, org, app, document, &hash)?;
                if sequence.is_some_and(|sequence| sequence <= self.floor) {
                    self.hashes.insert(hash);
                }
            }
        }
        Ok(self)
    }

    /// Returns the next hashes to forget, and where to continue; `None` at the end of the index.
    fn forgettable(
        &self,
        view: &dyn Reader,
        target: &Target,
        after: Option<Hash32>,
    ) -> Result<(Vec<Hash32>, Option<Hash32>), MaintenanceError> {
        let mut hashes = Vec::new();
        let mut rows = 0;
        let mut last = None;
        let formation = target.formation();
        let document = &target.document;
        query::scan_change_index(view, formation, document, after.as_ref(), &mut |row| {
            rows += 1;
            if row.sequence <= self.floor && !self.hashes.contains(&row.hash) {
                hashes.push(row.hash);
            }
            last = (hashes.len() == HASHES_MAX || rows == SCAN_ROWS_MAX).then_some(row.hash);
            last.is_none()
        })?;
        Ok((hashes, last))
    }
}

fn floor(record: &Document) -> Result<&Floor, MaintenanceError> {
    record.floor.as_ref().ok_or(MaintenanceError::Stale)
}

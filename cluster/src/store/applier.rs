//! Applies one batch of committed entries, producing rows, a new view and a result for each entry.

use std::sync::{Mutex, PoisonError};

use openraft::EntryPayload;
#[cfg(not(any(test, feature = "mutants")))]
use peat_gateway_state::apply;
use peat_gateway_state::apply::{Effects, Overlay};
use peat_gateway_state::{Applied, EntryPosition, Family, codec};
use prost::Message;
use rocksdb::WriteBatch;

use super::core::Core;
use super::error::StoreError;
use super::flush_stagger::FlushStagger;
use super::flusher::Counters;
use super::layout::{META, key, state_column};
use super::reclaim::Garbage;
use super::rows::{CachedView, RowCache};
use super::steps::step;
use super::tap_changes::TapChanges;
use super::view::into_full_key;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::apply;
use crate::raft::{Entry, LogId, StoredMembership};
use crate::wire::stored::{log_id_to_stored, stored_membership_to_stored};

/// A row's overhead in a write batch: two lengths, the column family and the space's byte.
const BATCH_BYTES_PER_ROW: usize = 16;
/// Space reserved in a batch for the applied ID and the state hash.
const BATCH_BYTES_OF_META: usize = 4 << 10;

/// The row cache, the tap's change records and the ranges of deleted rows, which are kept across batches.
#[derive(Default)]
pub(super) struct Applier {
    pub rows: Mutex<RowCache>,
    pub tap: Mutex<Option<TapChanges>>,
    pub garbage: Mutex<Garbage>,
}

impl Applier {
    /// Applies entries and returns their results once the changes are visible to new views.
    pub(super) fn apply_entries(
        &self,
        core: &Core,
        turns: &FlushStagger,
        entries: &[Entry],
    ) -> Result<Vec<Option<Applied>>, StoreError> {
        // Held until the batch is published, so that whoever else holds it sees no batch in progress.
        let mut kept = self.rows.lock().unwrap_or_else(PoisonError::into_inner);
        let view = core.view();
        let mut position = view.position().clone();
        let reader = CachedView::new(&view, &mut kept);
        let mut overlay = Overlay::new(&reader);
        let mut results = Vec::with_capacity(entries.len());
        let mut changed_membership = None;
        for entry in entries {
            let id = entry.log_id;
            check_order(position.applied, id)?;
            results.push(match &entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(command) => {
                    let at = EntryPosition {
                        index: id.index,
                        term: id.leader_id.term,
                        time_ms: command.time_ms,
                    };
                    let applied = apply(&mut overlay, &at, &command.envelope)
                        .map_err(|source| StoreError::Apply { index: id.index, source })?;
                    Some(applied)
                }
                EntryPayload::Membership(membership) => {
                    changed_membership = Some(StoredMembership::new(Some(id), membership.clone()));
                    None
                }
            });
            position.applied = Some(id);
        }
        let released_bytes = overlay.released_bytes();
        let reverted = overlay.take_reverted();
        let rows = overlay.finish(&mut position.hash);
        let rows_changed = !rows.is_empty();
        // Hold the lock until the batch is published, so that a tap's change records always match its view.
        let mut tap = self.tap.lock().unwrap_or_else(PoisonError::into_inner);
        let reached = position.applied.map_or(0, |id| id.index);
        // A watcher may have seen the intermediate state of a reverted row on another node.
        let changed = rows.iter().map(|(space, key, _)| (*space, key.as_slice()));
        let touched = changed.chain(reverted.iter().map(|(space, key)| (*space, key.as_slice())));
        *tap = tap.take().and_then(|changes| changes.with(touched, view.applied_index(), reached));

        let database = &core.database;
        let meta = database.column(META)?;
        let bytes = rows.iter().map(|(_, key, value)| {
            BATCH_BYTES_PER_ROW + key.len() + value.as_ref().map_or(0, Vec::len)
        });
        // Preallocate the batch, because growing it incrementally would copy it repeatedly.
        let mut batch = WriteBatch::with_capacity_bytes(BATCH_BYTES_OF_META + bytes.sum::<usize>());
        let [records, journal, documents] =
            Family::ALL.map(|family| database.column(&state_column(family, position.generation)));
        let records = records?;
        let journal = journal?;
        let documents = documents?;
        let mut deleted = Vec::new();
        for (space, key, value) in rows {
            #[cfg(any(test, feature = "mutants"))]
            if crate::bugs::drops_row(space, &value) {
                crate::bugs::unhash(&mut position.hash, &view, space, &key, &value);
                continue;
            }
            let column = match space.family() {
                Family::Records => &records,
                Family::Journal => &journal,
                Family::Documents => &documents,
            };
            let key = into_full_key(space, key);
            match &value {
                Some(value) => batch.put_cf(column, &key, value),
                None => {
                    batch.delete_cf(column, &key);
                    deleted.push(key.clone());
                }
            }
            kept.keep(key, value);
        }
        if let Some(id) = &position.applied {
            batch.put_cf(&meta, key::APPLIED, log_id_to_stored(id).encode_to_vec());
        }
        if rows_changed {
            batch.put_cf(&meta, key::STATE_HASH, codec::encode(&position.hash));
        }
        if let Some(membership) = changed_membership {
            let stored = stored_membership_to_stored(&membership).encode_to_vec();
            batch.put_cf(&meta, key::MEMBERSHIP, stored);
            position.membership = membership;
        }
        let written = batch.size_in_bytes();
        database.write_applied(batch)?;
        step!(ApplyWritten);
        if !deleted.is_empty() {
            let mut garbage = self.garbage.lock().unwrap_or_else(PoisonError::into_inner);
            deleted.iter().for_each(|key| garbage.record(key, released_bytes > 0));
            garbage.record_batch(released_bytes, database.db.latest_sequence_number());
        }
        Counters::add(&core.counters.apply_batches, 1);
        Counters::add(&core.counters.applied_entries, entries.len() as u64);
        turns.flush_if_due(core, written, &position)?;
        core.publish(position)?;
        drop((tap, kept));
        step!(ApplyPublished);
        announce(core, entries, &results);
        step!(ApplyAnnounced);
        Ok(results)
    }

    /// Empties the row cache, after a snapshot has replaced the state.
    pub(super) fn forget_rows(&self) {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

fn announce(core: &Core, entries: &[Entry], results: &[Option<Applied>]) {
    core.changes.send_if_modified(|changes| {
        let before = changes.awaited();
        for (entry, result) in entries.iter().zip(results) {
            let effects = result.as_ref().map_or_else(Effects::default, |a| a.effects);
            changes.record(entry.log_id.index, effects);
        }
        changes.awaited() != before
    });
    if let Some(last) = entries.last() {
        core.applied.send_replace(last.log_id.index);
    }
}

/// Rejects an entry at or below the applied index, which would make the nodes' states diverge.
fn check_order(applied: Option<LogId>, next: LogId) -> Result<(), StoreError> {
    match applied {
        Some(applied) if next.index <= applied.index => Err(StoreError::NotConsecutive {
            doing: "apply",
            found: next.index,
            expected: applied.index + 1,
        }),
        _ => Ok(()),
    }
}

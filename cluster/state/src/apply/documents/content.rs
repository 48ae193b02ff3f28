//! The rows that hold a document's bytes: its base, its changes and its checkpoint.

use super::{NewestChanges, OpenDocument};
use crate::apply::overlay::Deleted;
use crate::apply::work::{ApplyContext, Decided};
use crate::codec;
use crate::command::HISTORY_ROWS_MAX;
use crate::keys;
use crate::query;
use crate::record::{ChangeRow, DocumentCheckpoint, StoredChange};
use crate::space::Space;

/// Size in bytes of one part of a base; the last part may be smaller.
const BASE_PART_BYTES: usize = 1 << 20;
/// A row of changes is closed at this size, because a compaction may have to rewrite the row.
const CHANGE_ROW_BYTES: usize = 64 << 10;
/// Maximum size of the replaced change rows that one command deletes, apart from the last row.
const PURGE_BYTES_MAX: u64 = 8 << 20;

impl OpenDocument<'_> {
    /// Replaces the base and the changes up to `through` with a saved form. Emits no event.
    pub(in crate::apply) fn compact(
        &mut self,
        work: &mut ApplyContext<'_>,
        through: u64,
        saved: &[u8],
    ) -> Decided<()> {
        let start = keys::document_change(&self.row, self.record.base_sequence + 1);
        let last = keys::document_change(&self.row, through);
        let mut keys = Vec::new();
        let mut changes = 0_u64;
        let mut bytes = 0_u64;
        let mut later = Vec::new();
        let end = keys::after((last.clone(), Vec::new()), &last).0;
        query::scan_records(
            &work.rows,
            Space::DocumentChange,
            &(start, end),
            false,
            &mut |key, row: ChangeRow| {
                let first = keys::change_sequence(key).unwrap_or(through);
                for (sequence, change) in (first..).zip(row.into_changes()) {
                    if sequence <= through {
                        changes += 1;
                        bytes += change.bytes.len() as u64;
                    } else {
                        later.push(change);
                    }
                }
                keys.push(key.to_vec());
                true
            },
        )?;
        for key in keys {
            work.rows.delete(Space::DocumentChange, key)?;
        }
        self.record.changes = self.record.changes.saturating_sub(changes);
        self.record.bytes = self.record.bytes.saturating_sub(bytes);
        // The last row may hold changes that the saved form doesn't cover.
        self.newest = NewestChanges { first: through + 1, changes: later, bytes: 0 };
        self.write_changes(work);
        let range = keys::document_range(self.org, self.app, self.key);
        let base = work.rows.delete_range(Space::DocumentBase, &range, &|_| true)?;
        self.record.bytes = self.record.bytes.saturating_sub(base.bytes);
        self.write_base(work, saved)?;
        self.record.base_sequence = through;
        Ok(())
    }

    /// Appends an event's data after the existing changes.
    pub(in crate::apply) fn store_change(
        &mut self,
        work: &mut ApplyContext<'_>,
        sequence: u64,
        change: StoredChange,
    ) {
        let bytes = change.bytes.len();
        self.record.changes += 1;
        self.record.bytes += bytes as u64;
        if self.newest.bytes >= CHANGE_ROW_BYTES {
            self.write_changes(work);
        }
        if self.newest.changes.is_empty() {
            self.newest.first = sequence;
        }
        self.newest.bytes += bytes;
        self.newest.changes.push(change);
    }

    /// Writes a row of the newest changes.
    pub(super) fn write_changes(&mut self, work: &mut ApplyContext<'_>) {
        let NewestChanges { first, changes, .. } = std::mem::take(&mut self.newest);
        if let Some(row) = ChangeRow::of(changes) {
            // Every event of a document has a unique sequence, so the key is unused.
            let key = keys::document_change(&self.row, first);
            work.rows.put_fresh(Space::DocumentChange, key, codec::encode(&row));
        }
    }

    /// Deletes all content, for a replacement or a tombstone at `sequence`.
    pub(super) fn drop_bytes(&mut self, work: &mut ApplyContext<'_>, sequence: u64) -> Decided<()> {
        self.newest = NewestChanges::default();
        self.record.base_sequence = sequence;
        let range = keys::document_range(self.org, self.app, self.key);
        let base = work.rows.delete_range(Space::DocumentBase, &range, &|_| true)?;
        let record = &mut self.record;
        if record.checkpoint.is_some() || record.is_trimmed() || record.replaced_bytes.is_some() {
            // Such a document isn't compacted, so it can have millions of rows.
            *record.replaced_bytes.get_or_insert(0) += record.bytes.saturating_sub(base.bytes);
            self.purge_replaced(work)?;
            self.drop_checkpoint(work)?;
        } else {
            work.rows.delete_range(Space::DocumentChange, &range, &|_| true)?;
        }
        if let Some(floor) = &mut self.record.floor {
            floor.heads.clear();
        }
        self.record.changes = 0;
        self.record.bytes = 0;
        self.record.base_parts = 0;
        Ok(())
    }

    /// Deletes a bounded number of the change rows that precede the base.
    pub(in crate::apply) fn purge_replaced(&mut self, work: &mut ApplyContext<'_>) -> Decided<()> {
        let range = (
            keys::document_change(&self.row, 0),
            keys::document_change(&self.row, self.record.base_sequence + 1),
        );
        let has_room = |deleted: &Deleted| {
            deleted.rows < HISTORY_ROWS_MAX as u64 && deleted.bytes < PURGE_BYTES_MAX
        };
        let deleted = work.rows.delete_range(Space::DocumentChange, &range, &has_room)?;
        let left = self.record.replaced_bytes.unwrap_or(0).saturating_sub(deleted.bytes);
        self.record.replaced_bytes = (!has_room(&deleted)).then_some(left);
        Ok(())
    }

    /// Writes a base. The document must not already have one.
    pub(super) fn write_base(&mut self, work: &mut ApplyContext<'_>, saved: &[u8]) -> Decided<()> {
        self.record.base_parts = self.write_parts(work, Space::DocumentBase, saved)?;
        self.record.bytes += saved.len() as u64;
        Ok(())
    }

    /// Replaces the checkpoint.
    pub(in crate::apply) fn write_checkpoint(
        &mut self,
        work: &mut ApplyContext<'_>,
        through: u64,
        saved: &[u8],
    ) -> Decided<()> {
        self.drop_checkpoint(work)?;
        self.write_parts(work, Space::DocumentCheckpoint, saved)?;
        self.record.checkpoint = Some(DocumentCheckpoint {
            through,
            bytes: saved.len() as u64,
            later_changes: self.record.document_sequence - through,
            later_bytes: 0,
        });
        Ok(())
    }

    /// Counts new changes toward the next checkpoint.
    pub(super) fn count_after_checkpoint(&mut self, changes: usize, bytes: usize) {
        if let Some(checkpoint) = &mut self.record.checkpoint {
            checkpoint.later_changes += changes as u64;
            checkpoint.later_bytes += bytes as u64;
        }
    }

    /// Deletes the checkpoint, if there is one.
    pub(in crate::apply) fn drop_checkpoint(&mut self, work: &mut ApplyContext<'_>) -> Decided<()> {
        if self.record.checkpoint.take().is_some() {
            let range = keys::document_range(self.org, self.app, self.key);
            work.rows.delete_range(Space::DocumentCheckpoint, &range, &|_| true)?;
        }
        Ok(())
    }

    /// Writes bytes as numbered parts, and returns their number.
    fn write_parts(&self, work: &mut ApplyContext<'_>, space: Space, bytes: &[u8]) -> Decided<u32> {
        let mut parts = 0;
        for part in bytes.chunks(BASE_PART_BYTES) {
            let key = keys::document_base(self.org, self.app, self.key, parts);
            work.rows.put(space, key, part.to_vec())?;
            parts += 1;
        }
        Ok(parts)
    }
}

//! A document's rows while events are added to it: head record, base, changes, index.

use super::version;
use super::work::{ApplyContext, Decided, reject};
use crate::codec;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::keys;
use crate::query;
use crate::record::{Arrival, ChangeRow, Divergence, Document, StoredChange};
use crate::rejection::Message;
use crate::space::{Reader, Space};

/// Size in bytes of one part of a base; the last part may be smaller.
const BASE_PART_BYTES: usize = 1 << 20;
/// A row of changes is closed at this size, because a compaction may have to rewrite the row.
const CHANGE_ROW_BYTES: usize = 64 << 10;

/// The first cluster version in which a snapshot re-creates a deleted document.
const REVIVED_FROM: u16 = 5;

/// The contents of a [`crate::command::EventBody::Extension`].
pub(super) struct Extension {
    pub(super) heads: Vec<Hash32>,
    pub(super) deps: Vec<Hash32>,
    pub(super) hashes: Vec<Hash32>,
    /// The new changes, under the event's change hash.
    pub(super) change: StoredChange,
}

/// A document that is being changed. Its head record is written by [`OpenDocument::close`].
pub(super) struct OpenDocument<'d> {
    org: &'d OrgId,
    app: &'d AppId,
    key: &'d DocumentKey,
    /// The key of the document's head record, and the prefix of the keys of its other rows.
    row: Vec<u8>,
    /// The head record, with the events added so far.
    pub(super) record: Document,
    /// Whether the document had a head record when it was opened.
    pub(super) existed: bool,
    /// The newest changes, which have not been written to a row yet.
    newest: NewestChanges,
    /// The encoded [`Arrival`] of the added changes; empty if the command specifies no sender.
    arrival: Vec<u8>,
}

/// Consecutive changes that will share a row.
#[derive(Default)]
struct NewestChanges {
    /// Sequence of the first change.
    first: u64,
    changes: Vec<StoredChange>,
    bytes: usize,
}

impl<'d> OpenDocument<'d> {
    /// Reads the head record, or starts with an empty document.
    pub(super) fn open(
        work: &ApplyContext<'_>,
        org: &'d OrgId,
        app: &'d AppId,
        key: &'d DocumentKey,
    ) -> Decided<Self> {
        let row = keys::document(org, app, key);
        let stored: Option<Document> = work.rows.record(Space::Document, &row)?;
        let existed = stored.is_some();
        let (record, newest) = (stored.unwrap_or_default(), NewestChanges::default());
        Ok(Self { org, app, key, row, record, existed, newest, arrival: Vec::new() })
    }

    /// Sets the arrival for all changes added after this call.
    pub(super) fn record_arrival(&mut self, arrival: Arrival) {
        self.arrival = codec::encode(&arrival);
    }

    /// Returns the value in the change index for a change of the newest event.
    fn index_value(&self) -> Vec<u8> {
        [&self.record.document_sequence.to_be_bytes()[..], &self.arrival].concat()
    }

    /// Writes the pending changes and the head record.
    pub(super) fn close(mut self, work: &mut ApplyContext<'_>) -> Decided<()> {
        self.write_changes(work);
        Ok(work.rows.put_record(Space::Document, self.row, &self.record)?)
    }

    /// Adds a change as the next event; `None` if it is a duplicate. Rejects a change with missing ancestors.
    pub(super) fn add_change(
        &mut self,
        work: &mut ApplyContext<'_>,
        hash: Hash32,
        deps: &[Hash32],
        bytes: Vec<u8>,
    ) -> Decided<Option<u64>> {
        if self.record.deleted || !self.surely_new(deps) && self.has_change(work, &hash)? {
            return Ok(None);
        }
        for dep in deps {
            self.check_ancestor(work, &hash, dep)?;
        }
        let sequence = self.next_event(work);
        // The lookup above showed that the index has no such row.
        let index = keys::change_index(&self.row, &hash);
        work.rows.put_fresh(Space::ChangeIndex, index, self.index_value());
        self.store_change(work, sequence, StoredChange { hash, bytes });
        self.record.heads.retain(|head| !deps.contains(head));
        if let Err(position) = self.record.heads.binary_search(&hash) {
            self.record.heads.insert(position, hash);
        }
        Ok(Some(sequence))
    }

    /// Adds several changes as the next event; `None` if the event is a duplicate or the document is deleted.
    /// Rejects changes with missing ancestors, and heads that omit part of the document.
    pub(super) fn extend(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
        extension: Extension,
    ) -> Decided<Option<u64>> {
        if self.record.deleted || !self.index_event(work, event_id)? {
            return Ok(None);
        }
        let Extension { mut heads, deps, hashes, change } = extension;
        if change.bytes.is_empty() {
            return reject(Message::EmptyExtension);
        }
        for dep in &deps {
            self.check_ancestor(work, &change.hash, dep)?;
        }
        // Each current head must remain a head or be built upon. Otherwise the new heads don't
        // describe this document.
        let contained = |head| [&heads, &deps, &hashes].iter().any(|hashes| hashes.contains(head));
        if let Some(missed) = self.record.heads.iter().find(|head| !contained(head)) {
            return reject(Message::MissingHead {
                document: self.key.clone(),
                snapshot: change.hash,
                head: *missed,
            });
        }
        let sequence = self.next_event(work);
        for hash in heads.iter().chain(&hashes) {
            self.index_change(work, hash)?;
        }
        self.store_change(work, sequence, change);
        heads.sort_unstable();
        heads.dedup();
        self.record.heads = heads;
        Ok(Some(sequence))
    }

    /// Replaces the whole document with a saved form as the next event; `None` if the event is a duplicate.
    ///
    /// Since cluster version 5, this re-creates a deleted document.
    pub(super) fn replace(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
        mut heads: Vec<Hash32>,
        hashes: &[Hash32],
        saved: &[u8],
    ) -> Decided<Option<u64>> {
        let stays_deleted = self.record.deleted && version::current(&work.rows)? < REVIVED_FROM;
        if stays_deleted || !self.index_event(work, event_id)? {
            return Ok(None);
        }
        check_saved_form(saved)?;
        self.record.deleted = false;
        let sequence = self.next_event(work);
        // Later changes build on the heads, whether or not they are among the new hashes.
        for hash in heads.iter().chain(hashes) {
            self.index_change(work, hash)?;
        }
        heads.sort_unstable();
        heads.dedup();
        self.record.heads = heads;
        self.drop_bytes(work)?;
        self.write_base(work, saved)?;
        self.record.base_sequence = sequence;
        Ok(Some(sequence))
    }

    /// Deletes the document as the next event, keeping its index; `None` if the event is a duplicate.
    pub(super) fn add_tombstone(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
    ) -> Decided<Option<u64>> {
        if !self.index_event(work, event_id)? {
            return Ok(None);
        }
        let sequence = self.next_event(work);
        self.drop_bytes(work)?;
        self.record.base_sequence = sequence;
        self.record.deleted = true;
        self.record.divergence = None;
        Ok(Some(sequence))
    }

    /// Records which device holds which version, as the next event. Returns `None` if the event is a
    /// duplicate, or if the document has no content to disagree on.
    pub(super) fn record_versions(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
        hashes: &[Hash32],
        divergence: Divergence,
    ) -> Decided<Option<u64>> {
        let is_empty = self.record.deleted || self.record.heads.is_empty();
        if is_empty || !self.index_event(work, event_id)? {
            return Ok(None);
        }
        // The changes in one row have consecutive sequences, and this event takes a sequence.
        self.write_changes(work);
        let sequence = self.next_event(work);
        for hash in hashes {
            self.index_change(work, hash)?;
        }
        self.record.holder = divergence.holders.first().copied();
        self.record.divergence = (!divergence.alternatives.is_empty()).then_some(divergence);
        Ok(Some(sequence))
    }

    /// Replaces the base and the changes up to `through` with a saved form. Emits no event.
    pub(super) fn compact(
        &mut self,
        work: &mut ApplyContext<'_>,
        through: u64,
        saved: &[u8],
    ) -> Decided<()> {
        let (start, _) = keys::document_range(self.org, self.app, self.key);
        let last = keys::document_change(&self.row, through);
        let (mut keys, mut changes, mut bytes) = (Vec::new(), 0_u64, 0_u64);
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
    fn store_change(&mut self, work: &mut ApplyContext<'_>, sequence: u64, change: StoredChange) {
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
    fn write_changes(&mut self, work: &mut ApplyContext<'_>) {
        let NewestChanges { first, changes, .. } = std::mem::take(&mut self.newest);
        if let Some(row) = ChangeRow::of(changes) {
            // Every event of a document has a unique sequence, so the key is unused.
            let key = keys::document_change(&self.row, first);
            work.rows.put_fresh(Space::DocumentChange, key, codec::encode(&row));
        }
    }

    /// Assigns the next event its document sequence.
    fn next_event(&mut self, work: &ApplyContext<'_>) -> u64 {
        self.record.document_sequence += 1;
        self.record.last_modified = work.entry.now;
        self.record.document_sequence
    }

    /// Whether a change with these dependencies is certain to be new, without an index lookup.
    ///
    /// In a document that has only grown change by change, every known change is a head or a head's
    /// ancestor. So a change that builds on a head must be new, which is the usual case.
    fn surely_new(&self, deps: &[Hash32]) -> bool {
        // The changes of an alternative are known too, but the observer never sends those as changes.
        let only_grown = self.record.base_sequence == 0;
        only_grown && deps.iter().any(|dep| self.record.heads.binary_search(dep).is_ok())
    }

    /// Rejects a change whose dependency is missing.
    fn check_ancestor(&self, work: &ApplyContext<'_>, hash: &Hash32, dep: &Hash32) -> Decided<()> {
        if self.has_change(work, dep)? {
            return Ok(());
        }
        reject(Message::MissingDependency {
            document: self.key.clone(),
            change: *hash,
            dependency: *dep,
        })
    }

    fn has_change(&self, work: &ApplyContext<'_>, hash: &Hash32) -> Decided<bool> {
        // Every head is in the index, and a dependency is nearly always a head.
        if self.record.heads.binary_search(hash).is_ok() {
            return Ok(true);
        }
        let key = keys::change_index(&self.row, hash);
        Ok(work.rows.has(Space::ChangeIndex, &key)?)
    }

    fn index_change(&self, work: &mut ApplyContext<'_>, hash: &Hash32) -> Decided<()> {
        let key = keys::change_index(&self.row, hash);
        work.rows.put_new(Space::ChangeIndex, key, self.index_value())?;
        Ok(())
    }

    /// Returns whether the event is new.
    fn index_event(&self, work: &mut ApplyContext<'_>, event_id: &Hash32) -> Decided<bool> {
        let key = keys::event_index(self.org, self.app, event_id);
        Ok(work.rows.put_new(Space::EventIndex, key, Vec::new())?)
    }

    fn drop_bytes(&mut self, work: &mut ApplyContext<'_>) -> Decided<()> {
        self.newest = NewestChanges::default();
        let range = keys::document_range(self.org, self.app, self.key);
        work.rows.delete_range(Space::DocumentBase, &range, &|_| true)?;
        work.rows.delete_range(Space::DocumentChange, &range, &|_| true)?;
        self.record.changes = 0;
        self.record.bytes = 0;
        self.record.base_parts = 0;
        Ok(())
    }

    /// Writes a base. The document must not already have one.
    fn write_base(&mut self, work: &mut ApplyContext<'_>, saved: &[u8]) -> Decided<()> {
        self.record.base_parts = 0;
        for part in saved.chunks(BASE_PART_BYTES) {
            let key = keys::document_base(self.org, self.app, self.key, self.record.base_parts);
            work.rows.put(Space::DocumentBase, key, part.to_vec())?;
            self.record.base_parts += 1;
        }
        self.record.bytes += saved.len() as u64;
        Ok(())
    }
}

/// Rejects an empty saved form, which would make the document unreadable.
pub(super) fn check_saved_form(saved: &[u8]) -> Decided<()> {
    if saved.is_empty() {
        return reject(Message::EmptySavedForm);
    }
    Ok(())
}

/// Assigns a [`Document::sequence`] to documents from before cluster version 6. The real sequences may have
/// been trimmed, so the documents are numbered from 1. Each document has had at least one event, so these
/// numbers are all below the next event's sequence.
pub(super) fn number_all(work: &mut ApplyContext<'_>) -> Decided<()> {
    for organization in query::organizations(&work.rows, None, usize::MAX)? {
        let org = &organization.org_id;
        let mut documents = Vec::new();
        let range = keys::organization_range(org);
        query::scan_records(
            &work.rows,
            Space::Document,
            &range,
            false,
            &mut |key, record: Document| {
                documents.push((key.to_vec(), record));
                true
            },
        )?;
        if documents.is_empty() {
            continue;
        }
        for (number, (key, record)) in (1..).zip(documents) {
            work.rows.put_record(
                Space::Document,
                key,
                &Document { sequence: Some(number), ..record },
            )?;
        }
        let mut counters = query::counters(&work.rows, org)?;
        counters.numbered_through = Some(counters.journal_last);
        work.rows.put_record(Space::OrganizationCounters, keys::organization(org), &counters)?;
    }
    Ok(())
}

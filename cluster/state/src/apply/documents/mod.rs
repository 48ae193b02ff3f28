//! A document's rows while events are added to it: head record, base, changes, index.

mod content;
pub(super) mod lifecycle;
pub(super) mod past;

use super::version;
use super::work::{ApplyContext, Decided, reject};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::query::recovery::erased_document;
use crate::query::restore::restore_state;
use crate::record::{
    ALTERNATIVES_MAX, Arrival, Deletion, DeviceTime, Divergence, Document, StoredChange, TimeOrder,
};
use crate::rejection::Message;
use crate::space::{Reader, Space};
use crate::version_gates::{DEVICE_KEYS_FROM, ERASURE_RECORDS_FROM, POLICIES_FROM, REVIVED_FROM};
use crate::{codec, keys, query};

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
    /// The cluster's version.
    version: u16,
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
        let record = stored.unwrap_or_default();
        let newest = NewestChanges::default();
        let version = version::current(&work.rows)?;
        Ok(Self { org, app, key, row, record, existed, version, newest, arrival: Vec::new() })
    }

    /// Starts a document without a head record where its key has left off: after the sequences that a restore has lost,
    /// and as deleted if it was erased.
    pub(super) fn continue_predecessors(&mut self, work: &ApplyContext<'_>) -> Decided<()> {
        if !self.existed && self.version >= ERASURE_RECORDS_FROM {
            self.record.document_sequence = restore_state(&work.rows)?.floor;
            self.record.deleted =
                erased_document(&work.rows, self.org, self.app, self.key)?.is_some();
        }
        Ok(())
    }

    /// Sets the arrival for all changes added after this call.
    pub(super) fn record_arrival(&mut self, arrival: Arrival) {
        self.arrival = codec::encode(&arrival);
    }

    /// Sets the device's time of the newest event. The previous event arrived at `previous_at`, in Unix ms.
    pub(super) fn record_device_time(&mut self, time: Option<DeviceTime>, previous_at: u64) {
        let plausible = time.as_ref().and_then(|time| time.reading.plausible());
        // Until now, every version's time has been that of its arrival.
        let first = plausible.map(|_| TimeOrder { latest: previous_at, disorder_ms: 0 });
        let order = self.record.time_order.or(first);
        self.record.time_order =
            order.map(|order| order.with(plausible.unwrap_or(self.record.last_modified)));
        self.record.device_time = time;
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
        if self.record.deleted || (!self.surely_new(deps) && self.has_change(work, &hash)?) {
            return Ok(None);
        }
        for dep in deps {
            self.check_ancestor(work, &hash, dep)?;
        }
        let sequence = self.next_event(work);
        // The lookup above showed that the index has no such row.
        let index = keys::change_index(&self.row, &hash);
        work.rows.put_fresh(Space::ChangeIndex, index, self.index_value());
        self.count_after_checkpoint(1, bytes.len());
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
        if self.record.deleted || !self.index_snapshot(work, event_id)? {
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
        for hash in &hashes {
            self.index_stored_change(work, hash)?;
        }
        // A head that isn't among the new changes is stored by an earlier event, and keeps its row.
        for hash in &heads {
            self.index_change(work, hash)?;
        }
        self.count_after_checkpoint(hashes.len(), change.bytes.len());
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
        let stays_deleted = self.record.deleted && self.version < REVIVED_FROM;
        if stays_deleted || !self.index_snapshot(work, event_id)? {
            return Ok(None);
        }
        check_saved_form(saved)?;
        self.record.deleted = false;
        let sequence = self.next_event(work);
        // Later changes build on the heads, whether or not they are among the new hashes.
        for hash in heads.iter().chain(hashes) {
            self.index_stored_change(work, hash)?;
        }
        heads.sort_unstable();
        heads.dedup();
        self.record.heads = heads;
        self.drop_bytes(work, sequence)?;
        self.write_base(work, saved)?;
        Ok(Some(sequence))
    }

    /// Deletes the document as the next event, keeping its index; `None` if the event is a duplicate.
    pub(super) fn add_tombstone(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
        deletion: Option<Deletion>,
    ) -> Decided<Option<u64>> {
        if !self.index_event(work, event_id)? {
            return Ok(None);
        }
        let keeps_history = deletion.as_ref().is_some_and(|one| one.keeps_history == Some(true));
        if deletion.is_some() {
            let mut notes = query::document_notes(&work.rows, (self.org, self.app), self.key)?;
            // A deletion ends the alternatives, including those whose holders are absent.
            notes.deletion = deletion;
            notes.unrefuted = None;
            work.rows.put_record(Space::EventIndex, self.row.clone(), &notes)?;
        }
        let sequence = self.next_event(work);
        if keeps_history {
            // The changes in one row have consecutive sequences, and this event takes a sequence.
            self.write_changes(work);
        } else {
            self.drop_bytes(work, sequence)?;
        }
        self.record.deleted = true;
        self.record.divergence = None;
        Ok(Some(sequence))
    }

    /// Records which device holds which version, as the next event. Returns `None` if the event is a
    /// duplicate, or if the document has no version to disagree on. Since cluster version 9, a deletion is one.
    pub(super) fn record_versions(
        &mut self,
        work: &mut ApplyContext<'_>,
        event_id: &Hash32,
        hashes: &[Hash32],
        divergence: Divergence,
    ) -> Decided<Option<u64>> {
        let is_empty = if self.record.deleted {
            self.version < POLICIES_FROM
        } else {
            self.record.heads.is_empty()
        };
        if is_empty || !self.index_snapshot(work, event_id)? {
            return Ok(None);
        }
        // The changes in one row have consecutive sequences, and this event takes a sequence.
        self.write_changes(work);
        let sequence = self.next_event(work);
        for hash in hashes {
            self.index_change(work, hash)?;
        }
        // Only the gateway's own events have no sender.
        if self.arrival.is_empty() && self.version >= DEVICE_KEYS_FROM {
            self.note_unrefuted(work, &divergence)?;
        }
        self.record.holder = divergence.holders.first().copied();
        self.record.divergence = (!divergence.alternatives.is_empty()).then_some(divergence);
        Ok(Some(sequence))
    }

    /// Remembers the alternatives that `next` drops, so that they count again when a holder returns.
    fn note_unrefuted(&self, work: &mut ApplyContext<'_>, next: &Divergence) -> Decided<()> {
        let mut notes = query::document_notes(&work.rows, (self.org, self.app), self.key)?;
        let earlier = notes.unrefuted.take().filter(|(current, _)| *current == self.record.heads);
        let mut versions = earlier.map(|(_, versions)| versions).unwrap_or_default();
        let before = self.record.divergence.iter().flat_map(|one| &one.alternatives);
        for one in before.filter(|one| next.alternatives.iter().all(|kept| kept.heads != one.heads))
        {
            versions.retain(|heads| *heads != one.heads);
            versions.push(one.heads.clone());
        }
        versions.retain(|heads| !notes.dismissed.contains(heads));
        versions.drain(..versions.len().saturating_sub(ALTERNATIVES_MAX));
        if !versions.is_empty() {
            notes.unrefuted = Some((self.record.heads.clone(), versions));
            work.rows.put_record(Space::EventIndex, self.row.clone(), &notes)?;
        }
        Ok(())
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

    /// Whether all these changes are in the index.
    pub(super) fn has_changes(&self, work: &ApplyContext<'_>, hashes: &[Hash32]) -> Decided<bool> {
        for hash in hashes {
            if !self.has_change(work, hash)? {
                return Ok(false);
            }
        }
        Ok(true)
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

    /// Indexes a change that the newest event stores.
    ///
    /// If the document has a floor, the row of a known change moves to this event, so that a
    /// [`crate::command::ForgetChanges`] that is already in flight skips it. Its arrival stays.
    fn index_stored_change(&self, work: &mut ApplyContext<'_>, hash: &Hash32) -> Decided<()> {
        if self.record.floor.is_none() {
            return self.index_change(work, hash);
        }
        let key = keys::change_index(&self.row, hash);
        let Some(known) = work.rows.get(Space::ChangeIndex, &key)? else {
            work.rows.put_fresh(Space::ChangeIndex, key, self.index_value());
            return Ok(());
        };
        let arrival = known.get(size_of::<u64>()..).unwrap_or_default();
        let value = [&self.record.document_sequence.to_be_bytes()[..], arrival].concat();
        Ok(work.rows.put(Space::ChangeIndex, key, value)?)
    }

    /// Returns whether a snapshot event is new.
    ///
    /// A document with a floor gets no row, because nothing would ever delete it. The observer gives its
    /// snapshots unique IDs, and never repeats a proposal whose outcome is unknown (ADR 0003).
    fn index_snapshot(&self, work: &mut ApplyContext<'_>, event_id: &Hash32) -> Decided<bool> {
        if self.record.floor.is_none() {
            return self.index_event(work, event_id);
        }
        Ok(!query::has_event(&work.rows, (self.org, self.app), self.key, event_id)?)
    }

    /// Returns whether the event is new.
    fn index_event(&self, work: &mut ApplyContext<'_>, event_id: &Hash32) -> Decided<bool> {
        let key = keys::event_index(self.org, self.app, event_id);
        if self.version < POLICIES_FROM {
            return Ok(work.rows.put_new(Space::EventIndex, key, Vec::new())?);
        }
        Ok(!work.rows.has(Space::EventIndex, &key)?
            && work.rows.put_new(
                Space::EventIndex,
                keys::document_event(&self.row, event_id),
                Vec::new(),
            )?)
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

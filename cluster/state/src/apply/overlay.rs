//! Uncommitted rows over a consistent view.
//!
//! ```text
//!   store's view ◄── overlay of a batch ◄── overlay of one command
//!                      (merged into the batch on success, dropped on rejection)
//! ```
//!
//! Entries are applied one after another onto one overlay; the store then writes all changed rows
//! in one batch together with the applied index. Each key's old value is remembered when it is first
//! written, so the state hash is corrected once per key and batch.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use minicbor::{Decode, Encode};

use crate::codec;
use crate::hash::{RowNumber, StateHash};
use crate::keys::KeyRange;
use crate::space::{ReadError, Reader, Space};

/// A row to write: the value, or `None` to delete it.
pub type RowChange = (Space, Vec<u8>, Option<Vec<u8>>);

/// Rows changed since the view, on top of the view.
pub struct Overlay<'v> {
    base: &'v dyn Reader,
    rows: Rows,
    bytes: usize,
    /// Size of the rows that were deleted with their organization or formation.
    pub(super) released_bytes: u64,
    /// The rows that a command has put back as they are in the view, after an earlier one changed them.
    reverted: Vec<(Space, Vec<u8>)>,
}

/// Changed rows by space and key.
type Rows = BTreeMap<Space, BTreeMap<Vec<u8>, Slot>>;

/// A key written in this overlay, with its current value.
type OurRow<'s> = (&'s [u8], Option<&'s [u8]>);

/// A key that was written.
struct Slot {
    /// The value in the underlying view.
    before: Before,
    /// The current value.
    now: Option<Vec<u8>>,
}

/// A key's value in the underlying view.
enum Before {
    Nothing,
    Value(Vec<u8>),
    /// Only the row's hash, which suffices to remove it from the state hash. A deletion may cover gigabytes.
    Number(RowNumber),
}

impl Slot {
    fn fresh(value: Vec<u8>) -> Self {
        Self { before: Before::Nothing, now: Some(value) }
    }
}

impl Before {
    /// Whether the current value equals the original one.
    fn is(&self, space: Space, key: &[u8], now: Option<&[u8]>) -> bool {
        match (self, now) {
            (Before::Nothing, None) => true,
            (Before::Value(before), Some(now)) => before == now,
            (Before::Number(before), Some(now)) => *before == RowNumber::of(space, key, now),
            _ => false,
        }
    }
}

/// What an overlay changed, detached from its view.
pub(super) struct Changed(Rows, u64);

/// Rows that were deleted.
#[derive(Debug, Default)]
pub(super) struct Deleted {
    /// The number of deleted rows.
    pub(super) rows: u64,
    /// Total size of their values, in bytes.
    pub(super) bytes: u64,
    /// The key of the last deleted row.
    pub(super) last_key: Option<Vec<u8>>,
}

impl<'v> Overlay<'v> {
    /// Creates an empty overlay on top of a view.
    pub fn new(base: &'v dyn Reader) -> Self {
        Self { base, rows: BTreeMap::new(), bytes: 0, released_bytes: 0, reverted: Vec::new() }
    }

    /// Returns the size of the rows that were deleted together with their organization or formation.
    pub fn released_bytes(&self) -> u64 {
        self.released_bytes
    }

    /// Returns the rows that one command changed and a later one changed back, such as a row that was created and
    /// deleted. [`Self::finish`] omits them, although a node that applies the commands separately shows both states.
    pub fn take_reverted(&mut self) -> Vec<(Space, Vec<u8>)> {
        std::mem::take(&mut self.reverted)
    }

    /// Writes a row.
    ///
    /// # Errors
    /// The old value could not be read.
    pub fn put(&mut self, space: Space, key: Vec<u8>, value: Vec<u8>) -> Result<(), ReadError> {
        self.bytes += value.len();
        self.set(space, key, Some(value))
    }

    /// Writes a row under an unused key, without reading the underlying view.
    ///
    /// The caller must know that the key is unused: from a counter that only grows, such as the
    /// head of an audit chain, or from having just read or deleted the row.
    pub(super) fn put_fresh(&mut self, space: Space, key: Vec<u8>, value: Vec<u8>) {
        self.bytes += value.len();
        match self.rows.entry(space).or_default().entry(key) {
            Entry::Occupied(occupied) => {
                let slot = occupied.into_mut();
                debug_assert!(slot.now.is_none(), "a key of {} was used twice", space.name());
                slot.now = Some(value);
            }
            Entry::Vacant(vacant) => {
                vacant.insert(Slot::fresh(value));
            }
        }
    }

    /// Writes a row only if it doesn't exist; returns whether it was written.
    pub(super) fn put_new(
        &mut self,
        space: Space,
        key: Vec<u8>,
        value: Vec<u8>,
    ) -> Result<bool, ReadError> {
        let bytes = value.len();
        match self.rows.entry(space).or_default().entry(key) {
            Entry::Occupied(occupied) if occupied.get().now.is_some() => return Ok(false),
            Entry::Occupied(occupied) => occupied.into_mut().now = Some(value),
            Entry::Vacant(vacant) if self.base.has(space, vacant.key())? => return Ok(false),
            Entry::Vacant(vacant) => {
                vacant.insert(Slot::fresh(value));
            }
        }
        self.bytes += bytes;
        Ok(true)
    }

    /// Writes a record.
    ///
    /// # Errors
    /// The old value could not be read.
    pub fn put_record<T: Encode<()>>(
        &mut self,
        space: Space,
        key: Vec<u8>,
        record: &T,
    ) -> Result<(), ReadError> {
        self.put(space, key, codec::encode(record))
    }

    /// Deletes a row. A missing row is not an error.
    ///
    /// # Errors
    /// The old value could not be read.
    pub fn delete(&mut self, space: Space, key: Vec<u8>) -> Result<(), ReadError> {
        self.set(space, key, None)
    }

    /// Deletes the first rows of a range. Before each row but the first, `should_continue` gets the totals so
    /// far and decides whether to continue.
    pub(super) fn delete_range(
        &mut self,
        space: Space,
        range: &KeyRange,
        should_continue: &dyn Fn(&Deleted) -> bool,
    ) -> Result<Deleted, ReadError> {
        let mut deleted = Deleted::default();
        let mut rows = Vec::new();
        self.scan(space, &range.0, &range.1, false, &mut |key, value| {
            if deleted.rows > 0 && !should_continue(&deleted) {
                return false;
            }
            deleted.rows += 1;
            deleted.bytes += value.len() as u64;
            rows.push((key.to_vec(), RowNumber::of(space, key, value)));
            true
        })?;
        deleted.last_key = rows.last().map(|(key, _)| key.clone());
        let slots = self.rows.entry(space).or_default();
        for (key, number) in rows {
            // A row that isn't in the overlay came from the view, so the scanned value is the original.
            let slot =
                slots.entry(key).or_insert(Slot { before: Before::Number(number), now: None });
            slot.now = None;
        }
        Ok(deleted)
    }

    /// Reads a record.
    ///
    /// # Errors
    /// The store failed, or the bytes can't be decoded as this record type.
    pub fn record<T>(&self, space: Space, key: &[u8]) -> Result<Option<T>, ReadError>
    where
        T: for<'b> Decode<'b, ()>,
    {
        crate::query::record(self, space, key)
    }

    /// Returns the changed rows in key order, and updates `hash` accordingly.
    pub fn finish(self, hash: &mut StateHash) -> Vec<RowChange> {
        let mut changes = Vec::with_capacity(self.len());
        for (space, rows) in self.rows {
            for (key, slot) in rows {
                if slot.before.is(space, &key, slot.now.as_deref()) {
                    continue;
                }
                match &slot.before {
                    Before::Nothing => {}
                    Before::Value(before) => hash.remove(space, &key, before),
                    Before::Number(before) => hash.remove_number(space, before),
                }
                if let Some(now) = &slot.now {
                    hash.add(space, &key, now);
                }
                changes.push((space, key, slot.now));
            }
        }
        changes
    }

    /// Returns the changes without their view.
    pub(super) fn into_changed(self) -> Changed {
        Changed(self.rows, self.released_bytes)
    }

    /// Merges the changes of an overlay that was layered on this one.
    pub(super) fn absorb(&mut self, changed: Changed) {
        self.released_bytes += changed.1;
        for (space, rows) in changed.0 {
            self.bytes +=
                rows.values().filter_map(|slot| slot.now.as_ref()).map(Vec::len).sum::<usize>();
            let slots = self.rows.entry(space).or_default();
            if slots.is_empty() {
                *slots = rows;
                continue;
            }
            for (key, slot) in rows {
                match slots.entry(key) {
                    Entry::Occupied(mut ours) => {
                        let Slot { before, now } = ours.get();
                        if *now != slot.now && before.is(space, ours.key(), slot.now.as_deref()) {
                            self.reverted.push((space, ours.key().clone()));
                        }
                        ours.get_mut().now = slot.now;
                    }
                    Entry::Vacant(vacant) => {
                        vacant.insert(slot);
                    }
                }
            }
        }
    }

    /// Number of rows written or deleted.
    pub fn len(&self) -> usize {
        self.rows.values().map(BTreeMap::len).sum()
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.rows.values().all(BTreeMap::is_empty)
    }

    /// Total bytes of all values written, including overwritten ones. Used to decide when to end a batch.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sets or deletes a key's value.
    fn set(&mut self, space: Space, key: Vec<u8>, now: Option<Vec<u8>>) -> Result<(), ReadError> {
        match self.rows.entry(space).or_default().entry(key) {
            Entry::Occupied(occupied) => occupied.into_mut().now = now,
            Entry::Vacant(vacant) => {
                let before =
                    self.base.get(space, vacant.key())?.map_or(Before::Nothing, Before::Value);
                vacant.insert(Slot { before, now });
            }
        }
        Ok(())
    }

    /// The overlay's own rows in a range, in scan order.
    fn ours<'s>(
        &'s self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
    ) -> Box<dyn Iterator<Item = OurRow<'s>> + 's> {
        let Some(rows) = self.rows.get(&space) else {
            return Box::new(std::iter::empty());
        };
        let rows = rows
            .range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)))
            .map(|(key, slot)| (key.as_slice(), slot.now.as_deref()));
        if reverse { Box::new(rows.rev()) } else { Box::new(rows) }
    }
}

impl Reader for Overlay<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        match self.rows.get(&space).and_then(|rows| rows.get(key)) {
            Some(slot) => Ok(slot.now.as_deref().map(see).is_some()),
            None => self.base.look(space, key, see),
        }
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        if start >= end {
            return Ok(());
        }
        let mut ours = self.ours(space, start, end, reverse).peekable();
        let before = |a: &[u8], b: &[u8]| if reverse { a > b } else { a < b };
        let mut should_continue = true;
        self.base.scan(space, start, end, reverse, &mut |key, value| {
            while let Some((our_key, row)) = ours.next_if(|(our_key, _)| before(our_key, key)) {
                if let Some(row) = row
                    && !visit(our_key, row)
                {
                    should_continue = false;
                    return false;
                }
            }
            should_continue = match ours.next_if(|(our_key, _)| *our_key == key) {
                Some((our_key, Some(row))) => visit(our_key, row),
                Some((_, None)) => true,
                None => visit(key, value),
            };
            should_continue
        })?;
        if should_continue {
            for (our_key, row) in ours {
                if let Some(row) = row
                    && !visit(our_key, row)
                {
                    break;
                }
            }
        }
        Ok(())
    }
}

//! An in-memory cache of the rows that `apply` reads repeatedly.
//!
//! Applying one request reads the cluster's clock and settings, an organization, and the head of its audit
//! chain. Many entries read the same few rows, and each RocksDB read takes a few microseconds. The state
//! machine is the only writer of rows, so a cache of its reads and writes is always consistent with the
//! newest view. Installing a snapshot clears the cache.

use std::cell::RefCell;
use std::collections::HashMap;

use peat_gateway_state::space::{ReadError, Reader, Space};

use super::view::{View, full_key};

/// Maximum size of the keys and values in each half of the cache. When the young half is full, it becomes
/// the old half. Rows in the old half are evicted unless they are read again first.
const HALF_BYTES_MAX: usize = 4 << 20;
/// Maximum size of a cached value.
const VALUE_BYTES_MAX: usize = 4 << 10;
/// Estimated memory overhead of a cached row, excluding its key and value.
const ROW_BYTES: usize = 64;

/// Whether rows of a space are worth caching. `apply` doesn't read appended rows back, and looks up
/// some other rows only to confirm their absence.
fn is_cacheable(space: u8) -> bool {
    const APPENDED: [u8; 8] = [
        Space::Audit.byte(),
        Space::Journal.byte(),
        Space::DocumentChange.byte(),
        Space::DocumentBase.byte(),
        Space::DocumentCheckpoint.byte(),
        Space::ChangeIndex.byte(),
        Space::EventIndex.byte(),
        Space::ChangePart.byte(),
    ];
    !APPENDED.contains(&space)
}

/// Values by full key. `None` records that the row doesn't exist.
type Half = HashMap<Vec<u8>, Option<Vec<u8>>, foldhash::fast::RandomState>;

/// Cached rows, consistent with the newest view.
#[derive(Default)]
pub(super) struct RowCache {
    young: Half,
    young_bytes: usize,
    old: Half,
    first_expiry: First,
    /// A buffer for the full key of a lookup, reused to save an allocation for each read.
    wanted: Vec<u8>,
}

/// The first key of [`Space::IdempotencyExpiry`]. Every tick of the cluster's clock looks for
/// expired rows. There are rarely any, and an iterator is expensive.
#[derive(Debug, Default, PartialEq, Eq)]
enum First {
    #[default]
    Unknown,
    /// The space is empty.
    None,
    /// The full key.
    At(Vec<u8>),
}

impl RowCache {
    /// Caches a row that was written or read.
    pub(super) fn keep(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        if !key.first().is_some_and(|space| is_cacheable(*space)) {
            return;
        }
        if key.first() == Some(&Space::IdempotencyExpiry.byte()) {
            return self.record_expiry(key, value.is_some());
        }
        self.old.remove(&key);
        let bytes = value.as_ref().map_or(0, Vec::len);
        if bytes > VALUE_BYTES_MAX {
            self.young.remove(&key);
            return;
        }
        if self.young_bytes > HALF_BYTES_MAX {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += ROW_BYTES + key.len() + bytes;
        self.young.insert(key, value);
    }

    fn record_expiry(&mut self, key: Vec<u8>, exists: bool) {
        self.first_expiry = match (std::mem::take(&mut self.first_expiry), exists) {
            (First::None, true) => First::At(key),
            (First::At(first), true) => First::At(first.min(key)),
            (First::At(first), false) if first != key => First::At(first),
            (First::None, false) => First::None,
            _ => First::Unknown,
        };
    }

    /// Empties the cache, so that the next reads go to RocksDB.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Passes the value to `see`. Returns whether the row exists, or `None` on a cache miss.
    fn lookup(&mut self, key: &[u8], see: &mut dyn FnMut(&[u8])) -> Option<bool> {
        if let Some(value) = self.young.get(key) {
            return Some(value.as_deref().map(see).is_some());
        }
        let (key, value) = self.old.remove_entry(key)?;
        let exists = value.as_deref().map(see).is_some();
        self.keep(key, value);
        Some(exists)
    }
}

/// The newest view, read through the cache.
pub(super) struct CachedView<'v> {
    view: &'v View,
    rows: RefCell<&'v mut RowCache>,
}

impl<'v> CachedView<'v> {
    pub(super) fn new(view: &'v View, rows: &'v mut RowCache) -> Self {
        Self { view, rows: RefCell::new(rows) }
    }
}

impl Reader for CachedView<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        if !is_cacheable(space.byte()) {
            return self.view.look(space, key, see);
        }
        let mut rows = self.rows.borrow_mut();
        let mut wanted = std::mem::take(&mut rows.wanted);
        wanted.clear();
        wanted.push(space.byte());
        wanted.extend_from_slice(key);
        if let Some(exists) = rows.lookup(&wanted, see) {
            rows.wanted = wanted;
            return Ok(exists);
        }
        let mut value = None;
        let exists = self.view.lookup_full_key(space, &wanted, &mut |bytes| {
            see(bytes);
            value = Some(bytes.to_vec());
        })?;
        rows.keep(wanted, value);
        Ok(exists)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        if space == Space::IdempotencyExpiry && !self.may_have_expired(end)? {
            return Ok(());
        }
        self.view.scan(space, start, end, reverse, visit)
    }
}

impl CachedView<'_> {
    /// Returns whether [`Space::IdempotencyExpiry`] has a row that sorts before `end`.
    fn may_have_expired(&self, end: &[u8]) -> Result<bool, ReadError> {
        let mut rows = self.rows.borrow_mut();
        if rows.first_expiry == First::Unknown {
            rows.first_expiry = First::None;
            let last = [0xff; EXPIRY_TIME_BYTES + 1];
            self.view.scan(Space::IdempotencyExpiry, &[], &last, false, &mut |key, _| {
                rows.first_expiry = First::At(full_key(Space::IdempotencyExpiry, key));
                false
            })?;
        }
        Ok(match &rows.first_expiry {
            First::At(first) => first[1..] < *end,
            First::None | First::Unknown => false,
        })
    }
}

/// Length of the timestamp at the start of a [`Space::IdempotencyExpiry`] key.
const EXPIRY_TIME_BYTES: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    fn get(rows: &mut RowCache, key: &[u8]) -> Option<Option<Vec<u8>>> {
        let mut value = None;
        let exists = rows.lookup(key, &mut |bytes| value = Some(bytes.to_vec()))?;
        assert_eq!(exists, value.is_some());
        Some(value)
    }

    #[test]
    fn a_row_has_its_last_cached_value_until_it_is_evicted_from_both_halves() {
        let mut rows = RowCache::default();
        rows.keep(b"key".to_vec(), Some(b"old".to_vec()));
        rows.keep(b"key".to_vec(), Some(b"new".to_vec()));
        assert_eq!(get(&mut rows, b"key"), Some(Some(b"new".to_vec())));
        rows.keep(b"key".to_vec(), None);
        assert_eq!(get(&mut rows, b"key"), Some(None));
        let filler = |rows: &mut RowCache, name: u8| {
            for number in 0..2 * HALF_BYTES_MAX / VALUE_BYTES_MAX {
                let key = [&[name][..], &number.to_be_bytes()].concat();
                rows.keep(key, Some(vec![0; VALUE_BYTES_MAX / 2]));
            }
        };
        filler(&mut rows, 1);
        assert_eq!(
            get(&mut rows, b"key"),
            Some(None),
            "it was read, so it moved to the young half"
        );
        for name in 2..8 {
            filler(&mut rows, name);
        }
        assert_eq!(get(&mut rows, b"key"), None);
        assert!(rows.young_bytes <= HALF_BYTES_MAX + VALUE_BYTES_MAX + 2 * ROW_BYTES);
    }

    #[test]
    fn the_first_expiry_is_cached_only_while_it_is_certain() {
        let key = |number: u8| vec![Space::IdempotencyExpiry.byte(), number];
        let mut rows = RowCache::default();
        rows.keep(key(5), Some(vec![]));
        assert_eq!(rows.first_expiry, First::Unknown, "an earlier one may be on the disk");
        rows.first_expiry = First::None;
        rows.keep(key(5), Some(vec![]));
        rows.keep(key(3), Some(vec![]));
        rows.keep(key(4), Some(vec![]));
        rows.keep(key(4), None);
        assert_eq!(rows.first_expiry, First::At(key(3)));
        rows.keep(key(3), None);
        assert_eq!(rows.first_expiry, First::Unknown);
    }

    #[test]
    fn an_oversized_value_is_not_cached_and_evicts_the_previous_value() {
        let mut rows = RowCache::default();
        rows.keep(b"key".to_vec(), Some(b"short".to_vec()));
        rows.keep(b"key".to_vec(), Some(vec![0; VALUE_BYTES_MAX + 1]));
        assert_eq!(get(&mut rows, b"key"), None);
    }
}

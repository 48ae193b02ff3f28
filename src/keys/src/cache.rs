//! A cache of unwrapped data keys, which avoids a provider request on every use.
//!
//! ```text
//!   0 ─────────────── 10 min ───────────────────────── 24 h
//!   │ fresh           │ stale: used only while the      │ evicted
//!   │                 │ provider is unavailable         │
//! ```

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus::IntGauge;
use zeroize::Zeroizing;

use super::envelope::KEY_BYTES;
use super::provider_error::ProviderError;

/// Maximum number of cached data keys. At the limit, the oldest is evicted.
pub const DATA_KEYS_MAX: usize = 4_096;
/// How long a cached data key is used without contacting its provider. A node may take this long to notice
/// that a key was revoked.
pub(super) const DATA_KEY_AGE_MAX: Duration = Duration::from_secs(10 * 60);
/// How long a cached data key can be used while its provider is unavailable.
const DATA_KEY_OUTAGE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Identifies a data key by a hash of its wrapped form and its binding.
pub(super) type Id = [u8; 32];

/// A data key, zeroized on drop.
pub(super) type DataKey = Zeroizing<[u8; KEY_BYTES]>;

/// The cache of unwrapped data keys.
pub(super) struct DataKeys {
    entries: Mutex<HashMap<Id, Entry>>,
    count: IntGauge,
}

struct Entry {
    data_key: DataKey,
    cached_at: Instant,
}

impl DataKeys {
    /// Creates an empty cache that reports its size in the `count` gauge.
    pub(super) fn new(count: IntGauge) -> Self {
        Self { entries: Mutex::default(), count }
    }

    /// Returns a data key that is no older than `age_max`.
    pub(super) fn get(&self, id: &Id, age_max: Duration) -> Option<DataKey> {
        let entries = self.lock();
        let entry = entries.get(id)?;
        (entry.cached_at.elapsed() <= age_max).then(|| entry.data_key.clone())
    }

    /// Caches a data key that the provider has just unwrapped.
    pub(super) fn keep(&self, id: Id, data_key: DataKey) {
        let mut entries = self.lock();
        if entries.len() >= DATA_KEYS_MAX && !entries.contains_key(&id) {
            let oldest = entries.iter().min_by_key(|(_, entry)| entry.cached_at).map(|(id, _)| *id);
            oldest.and_then(|oldest| entries.remove(&oldest));
        }
        entries.insert(id, Entry { data_key, cached_at: Instant::now() });
        self.update_gauge(&entries);
    }

    /// Returns a cached data key as a fallback, if the type of provider failure allows it.
    pub(super) fn fallback(&self, error: &ProviderError, id: &Id) -> Option<DataKey> {
        match error {
            ProviderError::Unavailable(_) => self.get(id, DATA_KEY_OUTAGE_AGE_MAX),
            // Cached data keys must not keep a revoked key usable.
            ProviderError::Denied(_) => None,
            ProviderError::Rejected(_) => {
                self.forget(id);
                None
            }
        }
    }

    /// Evicts a data key that the provider has rejected.
    fn forget(&self, id: &Id) {
        let mut entries = self.lock();
        entries.remove(id);
        self.update_gauge(&entries);
    }

    /// Evicts the data keys that are too old to use even during an outage.
    pub(super) fn forget_old(&self) {
        let mut entries = self.lock();
        entries.retain(|_, entry| entry.cached_at.elapsed() <= DATA_KEY_OUTAGE_AGE_MAX);
        self.update_gauge(&entries);
    }

    fn update_gauge(&self, entries: &HashMap<Id, Entry>) {
        self.count.set(i64::try_from(entries.len()).unwrap_or(i64::MAX));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Id, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> Id {
        let mut id = [0; 32];
        id[..8].copy_from_slice(&number.to_be_bytes());
        id
    }

    #[test]
    fn oldest_data_key_is_evicted_at_capacity() {
        let count = IntGauge::new("count", "of keys").unwrap();
        let data_keys = DataKeys::new(count.clone());
        for number in 0..=DATA_KEYS_MAX {
            data_keys.keep(id(number), Zeroizing::new([1; KEY_BYTES]));
        }
        assert_eq!(count.get(), DATA_KEYS_MAX as i64);
        assert!(data_keys.get(&id(0), DATA_KEY_AGE_MAX).is_none());
        assert!(data_keys.get(&id(DATA_KEYS_MAX), DATA_KEY_AGE_MAX).is_some());
        data_keys.forget(&id(DATA_KEYS_MAX));
        assert!(data_keys.get(&id(DATA_KEYS_MAX), DATA_KEY_AGE_MAX).is_none());
    }

    #[test]
    fn cached_keys_are_used_during_an_outage_but_not_when_access_is_denied() {
        let data_keys = DataKeys::new(IntGauge::new("count", "of keys").unwrap());
        data_keys.keep(id(1), Zeroizing::new([1; KEY_BYTES]));
        assert!(data_keys.fallback(&ProviderError::Denied("disabled".into()), &id(1)).is_none());
        assert!(data_keys.fallback(&ProviderError::Unavailable("down".into()), &id(1)).is_some());
        assert!(data_keys.fallback(&ProviderError::Rejected("damaged".into()), &id(1)).is_none());
        assert!(data_keys.get(&id(1), DATA_KEY_AGE_MAX).is_none(), "a rejected key is evicted");
    }

    #[test]
    fn a_data_key_that_is_too_old_is_not_used() {
        let data_keys = DataKeys::new(IntGauge::new("count", "of keys").unwrap());
        data_keys.keep(id(1), Zeroizing::new([1; KEY_BYTES]));
        std::thread::sleep(Duration::from_millis(5));
        assert!(data_keys.get(&id(1), Duration::from_millis(1)).is_none());
        assert!(data_keys.get(&id(1), DATA_KEY_AGE_MAX).is_some());
    }
}

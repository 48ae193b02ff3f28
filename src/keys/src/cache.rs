//! A cache of unwrapped data keys, which saves a request to the provider at each use.
//!
//! ```text
//!   0 ─────────────── 10 min ───────────────────────── 24 h
//!   │ used            │ used only while the provider    │ gone
//!   │                 │ doesn't answer                  │
//! ```

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus::IntGauge;
use zeroize::Zeroizing;

use super::envelope::KEY_BYTES;
use super::trouble::Trouble;

/// Most cached data keys. At the limit the oldest is evicted.
pub(super) const DATA_KEYS_MAX: usize = 4_096;
/// How long a cached data key is used without asking its provider. A node may take this long to
/// notice a withdrawn key.
pub(super) const DATA_KEY_AGE_MAX: Duration = Duration::from_secs(10 * 60);
/// How long a data key is used while its provider doesn't answer.
const DATA_KEY_OUTAGE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Identifies a data key by a hash of its wrapped form and its binding.
pub(super) type Id = [u8; 32];

/// A data key, wiped from memory when dropped.
pub(super) type DataKey = Zeroizing<[u8; KEY_BYTES]>;

/// The cache of unwrapped data keys.
pub(super) struct DataKeys {
    entries: Mutex<HashMap<Id, (DataKey, Instant)>>,
    count: IntGauge,
}

impl DataKeys {
    /// Creates an empty cache, whose size the gauge `count` shows.
    pub(super) fn new(count: IntGauge) -> Self {
        Self { entries: Mutex::default(), count }
    }

    /// Returns a data key that is no older than `age_max`.
    pub(super) fn get(&self, id: &Id, age_max: Duration) -> Option<DataKey> {
        let entries = self.lock();
        let (data_key, since) = entries.get(id)?;
        (since.elapsed() <= age_max).then(|| data_key.clone())
    }

    /// Keeps a data key that the provider has just unwrapped.
    pub(super) fn keep(&self, id: Id, data_key: DataKey) {
        let mut entries = self.lock();
        if entries.len() >= DATA_KEYS_MAX && !entries.contains_key(&id) {
            let oldest = entries.iter().min_by_key(|(_, (_, since))| *since).map(|(id, _)| *id);
            oldest.and_then(|oldest| entries.remove(&oldest));
        }
        entries.insert(id, (data_key, Instant::now()));
        self.show(&entries);
    }

    /// Returns a cached data key, if the kind of the provider's failure allows its use.
    pub(super) fn during(&self, trouble: &Trouble, id: &Id) -> Option<DataKey> {
        match trouble {
            Trouble::Unavailable(_) => self.get(id, DATA_KEY_OUTAGE_AGE_MAX),
            // A key that the provider has withdrawn must not live on in cached data keys.
            Trouble::Denied(_) => None,
            Trouble::Refused(_) => {
                self.forget(id);
                None
            }
        }
    }

    /// Forgets a data key that the provider refuses now.
    fn forget(&self, id: &Id) {
        let mut entries = self.lock();
        entries.remove(id);
        self.show(&entries);
    }

    /// Evicts the data keys that are too old even for an outage.
    pub(super) fn forget_old(&self) {
        let mut entries = self.lock();
        entries.retain(|_, (_, since)| since.elapsed() <= DATA_KEY_OUTAGE_AGE_MAX);
        self.show(&entries);
    }

    fn show(&self, entries: &HashMap<Id, (DataKey, Instant)>) {
        self.count.set(i64::try_from(entries.len()).unwrap_or(i64::MAX));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Id, (DataKey, Instant)>> {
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
    fn no_more_data_keys_are_kept_than_allowed_and_the_oldest_goes() {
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
    fn what_was_opened_before_goes_on_in_an_outage_and_not_where_the_key_is_denied() {
        let data_keys = DataKeys::new(IntGauge::new("count", "of keys").unwrap());
        data_keys.keep(id(1), Zeroizing::new([1; KEY_BYTES]));
        assert!(data_keys.during(&Trouble::Denied("disabled".into()), &id(1)).is_none());
        assert!(data_keys.during(&Trouble::Unavailable("down".into()), &id(1)).is_some());
        assert!(data_keys.during(&Trouble::Refused("damaged".into()), &id(1)).is_none());
        assert!(data_keys.get(&id(1), DATA_KEY_AGE_MAX).is_none(), "what is refused is forgotten");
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

//! Keeps what a listing has read beyond its page, so that its later pages don't repeat a scan or a replay.
//!
//! Every cursor also works without its remainder, which is then read again.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::open_listings::IDLE_TIME_MAX;

/// Maximum memory of a node's remainders, in bytes. Beyond it, the one that has waited longest is dropped.
const BYTES_MAX: usize = 96 << 20;
/// Maximum number of remainders, with the same effect.
const REMAINDERS_MAX: usize = 256;
/// Maximum number of items that a listing reads at once.
const AHEAD_ITEMS_MAX: usize = 128 << 10;

/// Returns the number of items to read for a page. A caller that asks for a small first page rarely wants many more.
pub(super) fn items_ahead(limit: usize, is_continued: bool) -> usize {
    if is_continued { AHEAD_ITEMS_MAX } else { limit.saturating_mul(limit).min(AHEAD_ITEMS_MAX) }
}

struct Remainder {
    /// Identifies the next page: its formation, its parameters and its cursor.
    page: String,
    value: Box<dyn Any + Send>,
    bytes: usize,
    kept_at: Instant,
}

/// The remainders of the listings whose next page may be requested, oldest first.
#[derive(Clone, Default)]
pub(super) struct Remainders(Arc<Mutex<VecDeque<Remainder>>>);

impl Remainders {
    /// Keeps a value that takes `bytes` of memory until `page` is requested.
    pub(super) fn keep<T: Any + Send>(&self, page: String, value: T, bytes: usize) {
        let mut all = self.lock();
        all.retain(|one| one.page != page);
        let bytes = bytes + page.len();
        all.push_back(Remainder { page, value: Box::new(value), bytes, kept_at: Instant::now() });
        let mut total: usize = all.iter().map(|one| one.bytes).sum();
        while (total > BYTES_MAX || all.len() > REMAINDERS_MAX)
            && let Some(oldest) = all.pop_front()
        {
            total -= oldest.bytes;
        }
    }

    pub(super) fn take<T: Any>(&self, page: &str) -> Option<T> {
        let mut all = self.lock();
        let at = all.iter().position(|one| one.page == page)?;
        all.remove(at)?.value.downcast().ok().map(|value| *value)
    }

    pub(super) fn drop_idle(&self) {
        drop(self.lock());
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Remainder>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|one| one.kept_at.elapsed() < IDLE_TIME_MAX);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remainder_is_taken_once_and_the_oldest_gives_way() {
        let remainders = Remainders::default();
        for (page, value) in [("a", 1), ("b", 2), ("b", 3), ("c", 4)] {
            remainders.keep::<u8>(page.to_owned(), value, BYTES_MAX / 3);
        }
        let taken = ["a", "b", "b", "c"].map(|page| remainders.take::<u8>(page));
        assert_eq!(taken, [None, Some(3), None, Some(4)]);
    }
}

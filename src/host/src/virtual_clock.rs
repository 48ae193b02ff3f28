//! A wall clock that a test advances. It applies per thread, so tests that share a process don't affect each other.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

thread_local! {
    static INJECTED: RefCell<Option<VirtualClock>> = const { RefCell::new(None) };
}

/// A Unix time in ms that stands still until it is advanced. Clones share it.
#[derive(Clone, Debug)]
pub struct VirtualClock(Arc<AtomicU64>);

impl VirtualClock {
    /// Creates a clock that shows `now`.
    pub fn new(now: u64) -> Self {
        Self(Arc::new(AtomicU64::new(now)))
    }

    /// Makes [`crate::clock::unix_ms`] read this clock on the calling thread.
    pub fn inject(&self) {
        INJECTED.set(Some(self.clone()));
    }

    /// Moves the clock forward.
    pub fn advance(&self, ms: u64) {
        self.0.fetch_add(ms, Ordering::Relaxed);
    }

    pub(crate) fn injected() -> Option<u64> {
        INJECTED.with_borrow(|clock| Some(clock.as_ref()?.0.load(Ordering::Relaxed)))
    }
}

//! The log's size in bytes, and the snapshot transfers for which old entries are kept.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Tracks whether a snapshot is being sent. The entries after the snapshot are kept meanwhile;
/// otherwise, under heavy writes, the receiver would need one snapshot after another.
#[derive(Default)]
pub(super) struct KeptLog {
    /// Each snapshot transfer holds a clone, so the reference count shows whether any is running.
    senders: Arc<()>,
    /// Bytes of the largest snapshot.
    snapshot_bytes: AtomicU64,
    /// The log is over its limit in bytes, and is no longer kept for snapshot transfers.
    is_full: AtomicBool,
}

impl KeptLog {
    /// Keeps the log until the returned value is dropped, or until it is full.
    pub(super) fn keep(&self) -> Arc<()> {
        self.senders.clone()
    }

    fn has_senders(&self) -> bool {
        Arc::strong_count(&self.senders) > 1
    }

    pub(super) fn is_kept(&self) -> bool {
        self.has_senders() && !self.is_full.load(Ordering::Relaxed)
    }

    /// Notes the size of a snapshot that is being sent.
    pub(super) fn note_snapshot(&self, bytes: u64) {
        self.snapshot_bytes.fetch_max(bytes, Ordering::Relaxed);
    }

    /// Returns the bytes of the largest snapshot that is being sent.
    pub(super) fn allowance(&self) -> u64 {
        if !self.has_senders() {
            self.snapshot_bytes.store(0, Ordering::Relaxed);
        }
        self.snapshot_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn note_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::Relaxed);
    }
}

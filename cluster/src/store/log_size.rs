//! The log's size in bytes, and the retention of old entries during snapshot transfers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Tracks whether a snapshot is being sent. Entries after the snapshot are retained during the transfer;
/// otherwise, under heavy write load, the receiver would need one snapshot after another.
#[derive(Default)]
pub(super) struct LogRetention {
    /// Each snapshot transfer holds a clone, so the reference count shows whether any is running.
    senders: Arc<()>,
    /// Size of the largest snapshot in bytes.
    snapshot_bytes: AtomicU64,
    /// Whether the log exceeds its size limit, in which case it is not retained for snapshot transfers.
    is_full: AtomicBool,
}

impl LogRetention {
    /// Retains the log until the returned guard is dropped or the log is full.
    pub(super) fn keep(&self) -> Arc<()> {
        self.senders.clone()
    }

    fn has_senders(&self) -> bool {
        Arc::strong_count(&self.senders) > 1
    }

    pub(super) fn is_kept(&self) -> bool {
        self.has_senders() && !self.is_full.load(Ordering::Relaxed)
    }

    /// Records the size of a snapshot that is being sent.
    pub(super) fn record_snapshot(&self, bytes: u64) {
        self.snapshot_bytes.fetch_max(bytes, Ordering::Relaxed);
    }

    /// Returns the size in bytes of the largest snapshot that is being sent.
    pub(super) fn allowance(&self) -> u64 {
        if !self.has_senders() {
            self.snapshot_bytes.store(0, Ordering::Relaxed);
        }
        self.snapshot_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn set_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::Relaxed);
    }
}

//! Tracks when this node last heard from a leader.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The times of the leader's latest heartbeats, on the monotonic clock.
///
/// Raft processes a heartbeat only after earlier writes are on disk, so arrival and processing are tracked
/// separately. A node with a slow disk can be in contact with its leader without yet knowing the leader's
/// latest commit index.
pub(crate) struct LeaderContact {
    start: Instant,
    received: AtomicInstant,
    processed: AtomicInstant,
    /// The highest commit index in the heartbeats that consensus has processed.
    committed: AtomicU64,
}

/// Milliseconds since startup, plus one; 0 means never.
#[derive(Default)]
struct AtomicInstant(AtomicU64);

/// The last moment at which a node knew of every commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KnownCommits {
    /// How long ago that was.
    pub(crate) age: Duration,
    /// The index that must be applied to reflect those commits.
    pub(crate) index: u64,
}

impl LeaderContact {
    pub(crate) fn new() -> Self {
        Self {
            start: Instant::now(),
            received: AtomicInstant::default(),
            processed: AtomicInstant::default(),
            committed: AtomicU64::new(0),
        }
    }

    /// Records that a message from a leader arrived at `when`.
    pub(crate) fn record(&self, when: Instant) {
        let elapsed_ms = when.saturating_duration_since(self.start).as_millis() as u64;
        self.received.0.fetch_max(elapsed_ms + 1, Ordering::Relaxed);
    }

    /// Records that Raft has processed a leader's message, along with the commit index in that message.
    pub(crate) fn record_processed(&self, when: Instant, committed: u64) {
        self.record(when);
        // The index is stored first, so that a reader that sees the new time also sees what was
        // committed by then.
        self.committed.fetch_max(committed, Ordering::Release);
        let elapsed_ms = when.saturating_duration_since(self.start).as_millis() as u64;
        self.processed.0.fetch_max(elapsed_ms + 1, Ordering::Release);
    }

    /// Time since the last message from a leader arrived; `None` if none has.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.age_of(&self.received)
    }

    /// Returns what this node knew as of the last processed heartbeat.
    pub(crate) fn known(&self) -> Option<KnownCommits> {
        let age = self.age_of(&self.processed)?;
        Some(KnownCommits { age, index: self.committed.load(Ordering::Acquire) })
    }

    fn age_of(&self, instant: &AtomicInstant) -> Option<Duration> {
        let last_ms = instant.0.load(Ordering::Acquire).checked_sub(1)?;
        Some(self.start.elapsed().saturating_sub(Duration::from_millis(last_ms)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::LeaderContact;

    #[test]
    fn age_is_measured_from_the_latest_contact() {
        let contact = LeaderContact::new();
        assert_eq!(contact.age(), None);
        let now = Instant::now();
        contact.record(now);
        contact.record(now.checked_sub(Duration::from_millis(1)).unwrap_or(now));
        assert!(contact.age().expect("heard") < Duration::from_secs(60));
    }

    #[test]
    fn commit_index_is_known_only_after_raft_processes_the_message() {
        let contact = LeaderContact::new();
        contact.record(Instant::now());
        assert_eq!(contact.known(), None);
        contact.record_processed(Instant::now(), 7);
        contact.record_processed(Instant::now(), 5);
        assert_eq!(contact.known().expect("processed").index, 7);
    }
}

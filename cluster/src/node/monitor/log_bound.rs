//! Limits the size of the log in bytes, regardless of the number of entries.
//!
//! openraft bounds the log by a number of entries, so large entries could fill a disk. When the log
//! exceeds its size limit, a snapshot is taken and the log is purged down to half of the limit.
//! A follower that still needs purged entries gets the snapshot. While a snapshot is being sent,
//! the limit is raised by the snapshot's size.
//!
//! When appends pause, this task also writes the committed position to the log.

use std::collections::VecDeque;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::checks::Checks;
use crate::alarm_kinds::AlarmKind;
use crate::node::core::Core;
use crate::store::{LogIndexes, SizeMark};

/// Interval between checks of the log's size.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of size samples. Above it, every other sample is dropped.
const MARKS_MAX: usize = 4_096;

/// Cumulative sizes of the log in bytes, sampled at some indexes.
#[derive(Debug, Default)]
struct Sizes {
    marks: VecDeque<SizeMark>,
}

impl Sizes {
    fn record(&mut self, last: u64, sum: u64) {
        // After a truncation, marks at or above `last` describe entries that are gone.
        while self.marks.back().is_some_and(|mark| mark.index >= last) {
            self.marks.pop_back();
        }
        self.marks.push_back(SizeMark { index: last, sum });
        if self.marks.len() > MARKS_MAX {
            let mut keep = false;
            self.marks.retain(|_| {
                keep = !keep;
                keep
            });
        }
    }

    /// Drops the marks below the log's first entry, and returns the log's size in bytes.
    fn bytes(&mut self, first: u64) -> u64 {
        while self.marks.get(1).is_some_and(|mark| mark.index < first) {
            self.marks.pop_front();
        }
        let below = self.marks.front().filter(|mark| mark.index < first).map_or(0, |mark| mark.sum);
        self.marks.back().map_or(0, |mark| mark.sum.saturating_sub(below))
    }

    /// The last index to purge so that at most `bytes_max` are left.
    fn purge_to(&self, bytes_max: u64) -> Option<u64> {
        let last_sum = self.marks.back()?.sum;
        let enough = |sum: u64| last_sum.saturating_sub(sum) <= bytes_max;
        self.marks.iter().find(|mark| enough(mark.sum)).map(|mark| mark.index)
    }
}

/// Monitors the log's size until `shutdown`. A `bytes_max` of 0 means no limit.
pub(crate) async fn run(core: &Core, checks: &Checks, bytes_max: u64, shutdown: CancellationToken) {
    let mut sizes = Sizes::default();
    let mut begin_sum = 0;
    for SizeMark { index, sum } in core.store.measure_log() {
        sizes.record(index, sum);
        begin_sum = sum;
    }
    // Entries appended before the measurement finished may be counted twice, which only triggers a purge
    // slightly early.
    loop {
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let LogIndexes { first, last } = core.store.log_bounds();
        sizes.record(last, begin_sum + core.store.counts().append_bytes);
        let bytes = sizes.bytes(first);
        checks.log_bytes.store(bytes, std::sync::atomic::Ordering::Relaxed);
        let short = core.health.has(AlarmKind::NoSpace);
        let allowance = if short { 0 } else { core.store.log_allowance() };
        let is_full = bytes_max > 0 && bytes > bytes_max + allowance;
        core.store.set_log_full(is_full || short);
        // The error can be ignored here, because the task that monitors storage exits the process.
        core.store.persist_committed().await.ok();
        if is_full
            && let Some(target) = sizes.purge_to(bytes_max / 2)
            && let Err(error) = shrink(core, first, target).await
        {
            tracing::debug!(%error, "could not shrink the log");
        }
    }
}

/// Purges as much of the log up to `target` as the current snapshot covers, and requests a newer snapshot for
/// the rest.
async fn shrink(
    core: &Core,
    first: u64,
    target: u64,
) -> Result<(), openraft::errors::Fatal<crate::raft::TypeConfig>> {
    let snapshot = {
        let metrics = core.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.snapshot.map_or(0, |id| id.index)
    };
    if snapshot < target {
        core.raft.trigger().snapshot().await?;
    }
    let purged_to = target.min(snapshot);
    if purged_to >= first {
        core.raft.trigger().purge_log(purged_to).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{SizeMark, Sizes};

    #[test]
    fn sizes_count_bytes_between_the_first_and_last_entry() {
        let mut sizes = Sizes::default();
        for (last, sum) in [(10, 100), (20, 300), (30, 600)] {
            sizes.record(last, sum);
        }
        assert_eq!(sizes.bytes(1), 600);
        assert_eq!(sizes.bytes(11), 500);
        assert_eq!(sizes.bytes(25), 300);
        assert_eq!(sizes.purge_to(300), Some(20));
        assert_eq!(sizes.purge_to(50), Some(30));
        sizes.record(15, 700);
        assert_eq!(sizes.purge_to(400), Some(15));
    }

    #[test]
    fn dropping_samples_keeps_the_sums_correct() {
        let mut sizes = Sizes::default();
        for index in 1..=10_000 {
            sizes.record(index, index * 10);
        }
        assert!(sizes.marks.len() <= super::MARKS_MAX + 1);
        assert_eq!(sizes.marks.back(), Some(&SizeMark { index: 10_000, sum: 100_000 }));
        let purged = sizes.purge_to(1_000).unwrap();
        assert!(purged >= 9_900, "{purged}");
    }
}

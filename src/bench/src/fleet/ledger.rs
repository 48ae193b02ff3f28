//! Records when each change was due and when it arrived.

use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use automerge::ChangeHash;

use crate::pipeline::Tail;
use crate::sample::percentile;

/// Interval between polls of the sinks' files. Measured latencies are too high by up to this much.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A change counts as lost if no change has arrived for this long.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The text that precedes the hash in a sink's line.
const HASH_PREFIX: &str = "\"change_hash\":\"";

/// All writes of a fleet, numbered in order. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Ledger(Arc<Mutex<Writes>>);

#[derive(Default)]
struct Writes {
    all: Vec<Write>,
    in_flight: HashMap<ChangeHash, usize>,
    /// The number of the first write that hasn't arrived.
    first_in_flight: usize,
}

/// The times of one change.
#[derive(Clone, Copy)]
pub(super) struct Write {
    pub(super) due: Instant,
    pub(super) arrived: Option<Instant>,
}

/// Returns the 99th percentile of the writes' latencies in ms. That of a write which hasn't arrived is infinite.
pub(super) fn p99_ms(writes: impl IntoIterator<Item = Write>) -> f64 {
    let latency = |write: Write| {
        write.arrived.map_or(f64::INFINITY, |at| (at - write.due).as_secs_f64() * 1e3)
    };
    let mut latencies: Vec<f64> = writes.into_iter().map(latency).collect();
    latencies.sort_unstable_by(f64::total_cmp);
    percentile(&latencies, 99.0)
}

impl Ledger {
    /// Records a write that was scheduled for `due`.
    pub(super) fn record_write(&self, hash: ChangeHash, due: Instant) {
        let mut writes = self.lock();
        let number = writes.all.len();
        writes.all.push(Write { due, arrived: None });
        writes.in_flight.insert(hash, number);
    }

    /// Records that a change has arrived. Redeliveries are ignored.
    pub(super) fn record_arrival(&self, hash: &ChangeHash) {
        let mut writes = self.lock();
        let Some(number) = writes.in_flight.remove(hash) else { return };
        writes.all[number].arrived = Some(Instant::now());
        while writes.all.get(writes.first_in_flight).is_some_and(|write| write.arrived.is_some()) {
            writes.first_in_flight += 1;
        }
    }

    /// Returns the number of writes so far.
    pub(super) fn written(&self) -> usize {
        self.lock().all.len()
    }

    /// Returns the number of writes that have arrived.
    pub(super) fn arrived(&self) -> usize {
        let writes = self.lock();
        writes.all.len() - writes.in_flight.len()
    }

    /// Returns the number of writes that haven't arrived.
    pub(super) fn in_flight(&self) -> usize {
        self.lock().in_flight.len()
    }

    /// Whether the first `count` writes have all arrived.
    pub(super) fn has_first(&self, count: usize) -> bool {
        self.lock().first_in_flight >= count
    }

    /// Returns those of the given writes that were made.
    pub(super) fn writes(&self, numbers: Range<usize>) -> Vec<Write> {
        self.lock().all.iter().take(numbers.end).skip(numbers.start).copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Writes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits for arrivals, and meanwhile records the lines that appear in the sinks' files.
pub(super) struct Arrivals {
    pub(super) ledger: Ledger,
    sinks: Option<Tail>,
}

impl Arrivals {
    /// Returns an empty ledger in which a change arrives as a line in a file under `sinks`.
    pub(super) fn in_sinks(sinks: PathBuf) -> Self {
        Self { ledger: Ledger::default(), sinks: Some(Tail::new(sinks)) }
    }

    /// Returns an empty ledger in which something else records arrivals, such as the devices.
    pub(super) fn recorded_elsewhere() -> Self {
        Self { ledger: Ledger::default(), sinks: None }
    }

    /// Waits for `duration`.
    ///
    /// # Errors
    /// A sink's file can't be read, or has an invalid line.
    pub(super) async fn follow(&mut self, duration: Duration) -> anyhow::Result<()> {
        self.wait(duration, |_| false).await.map(drop)
    }

    /// Waits until `is_done` returns true, and returns false if that takes longer than `timeout`.
    ///
    /// # Errors
    /// As [`Arrivals::follow`].
    pub(super) async fn wait(
        &mut self,
        timeout: Duration,
        is_done: impl Fn(&Ledger) -> bool,
    ) -> anyhow::Result<bool> {
        let started = Instant::now();
        loop {
            self.read_sinks()?;
            if is_done(&self.ledger) {
                return Ok(true);
            }
            if started.elapsed() >= timeout {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until at most `in_flight_max` writes are in flight. Returns false if arrivals stall before that.
    ///
    /// # Errors
    /// As [`Arrivals::follow`].
    pub(super) async fn drain_to(&mut self, in_flight_max: usize) -> anyhow::Result<bool> {
        while self.ledger.in_flight() > in_flight_max {
            let before = self.ledger.arrived();
            let has_progressed =
                |ledger: &Ledger| ledger.arrived() > before || ledger.in_flight() <= in_flight_max;
            if !self.wait(STALL_TIMEOUT, has_progressed).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn read_sinks(&mut self) -> anyhow::Result<()> {
        let Some(sinks) = &mut self.sinks else { return Ok(()) };
        for line in sinks.lines()? {
            // Parsing the whole event would take more CPU time than simulating its device.
            let text = str::from_utf8(&line).context("a sink's line is not UTF-8")?;
            let hash = text.split_once(HASH_PREFIX).and_then(|(_, rest)| rest.split_once('"'));
            let hash = hash.and_then(|(hash, _)| hash.parse().ok());
            let hash = hash.with_context(|| format!("a sink's line has no change hash: {text}"))?;
            self.ledger.record_arrival(&hash);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redelivery_does_not_make_up_for_a_lost_change() {
        let ledger = Ledger::default();
        for byte in 0..3 {
            ledger.record_write(ChangeHash([byte; 32]), Instant::now());
        }
        for byte in [0, 2, 2] {
            ledger.record_arrival(&ChangeHash([byte; 32]));
        }
        assert_eq!((ledger.arrived(), ledger.in_flight()), (2, 1));
        assert!(ledger.has_first(1) && !ledger.has_first(2));
    }
}

//! Makes large input wait until the node has memory for it.
//!
//! ```text
//!  link ──frames have room──► payload is read ──events have room, and a core is free──► decoded ──► committed
//!         └──────────── charged as `frames` ────────────┘                               └ `events` ┘
//! ```
//!
//! Waiters are served in order. Memory can be held for long, by a slow link or by an organization whose journal is full, and
//! that must not stop the others. So when nothing is released for a while, a waiter that has no backlog of its own proceeds.
//! For the largest input that ends at a ceiling, or a stall of the whole journal would let every formation take its turn.

use std::thread::available_parallelism;
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_host::delivery_memory::{Charged, DeliveryMemory, Turn};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use super::{Charge, MemoryBudget, Usage};

/// Frames may use this fraction of the budget, and so may events and deliveries.
const SHARE_DIVISOR: usize = 8;
/// Input of at least this size never takes frames or events beyond [`CEILING_SHARES`].
const CEILING_INPUT_BYTES_MIN: usize = 1 << 20;
/// The ceiling, as a multiple of the share.
const CEILING_SHARES: usize = 3;
/// How long nothing must have been released before a waiter exceeds the share.
const STALL_TIME: Duration = Duration::from_secs(1);
/// Interval at which the first waiter looks for room.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum number of large frames that are decoded concurrently. Each takes many times its size meanwhile.
const DECODERS_MAX: usize = 4;

/// The queues of one node.
pub(super) struct Backpressure {
    frames: Mutex<Progress>,
    events: Mutex<Progress>,
    deliveries: Mutex<Progress>,
    decoders: std::sync::Arc<Semaphore>,
}

/// What the first waiter last saw in use, and since when that hasn't decreased.
struct Progress {
    used: usize,
    since: Instant,
}

impl Default for Backpressure {
    fn default() -> Self {
        let progress = || Mutex::new(Progress { used: 0, since: Instant::now() });
        let decoders = available_parallelism().map_or(1, usize::from).clamp(2, DECODERS_MAX);
        Self {
            frames: progress(),
            events: progress(),
            deliveries: progress(),
            decoders: Semaphore::new(decoders).into(),
        }
    }
}

impl MemoryBudget {
    /// Waits until a payload fits, and charges it. `has_backlog` tells whether the caller has frames that it could process.
    pub(crate) async fn reserve_frame(
        &self,
        bytes: usize,
        has_backlog: impl Fn() -> bool,
    ) -> Charge {
        let queue = &self.0.backpressure.frames;
        let must_wait = || has_backlog() || self.is_at_ceiling(Usage::Frames, bytes);
        self.wait_for_room(queue, Usage::Frames, bytes, must_wait, || {
            std::future::ready(self.charge(Usage::Frames, bytes))
        })
        .await
    }

    /// Waits until a large frame may be decoded. Hold the permit until its events are charged. `has_backlog` tells whether
    /// the caller's organization has events waiting.
    pub(crate) async fn admit_decoding(
        &self,
        bytes: usize,
        has_backlog: impl Fn() -> bool,
    ) -> Option<OwnedSemaphorePermit> {
        let must_wait = || has_backlog() || self.is_at_ceiling(Usage::Events, bytes);
        let Backpressure { events, decoders, .. } = &self.0.backpressure;
        self.wait_for_room(events, Usage::Events, 0, must_wait, || decoders.clone().acquire_owned())
            .await
            .ok()
    }

    /// Whether `bytes` more fit in the share of frames or events. Anything fits if nothing is in use.
    pub(crate) fn has_room(&self, usage: Usage, bytes: usize) -> bool {
        let used = self.used(usage);
        used == 0 || used + bytes <= self.input_share()
    }

    pub(super) fn input_share(&self) -> usize {
        self.limit() / SHARE_DIVISOR
    }

    fn is_at_ceiling(&self, usage: Usage, bytes: usize) -> bool {
        bytes >= CEILING_INPUT_BYTES_MIN && self.used(usage) >= CEILING_SHARES * self.input_share()
    }

    async fn wait_for_room<T, F: Future<Output = T>>(
        &self,
        queue: &Mutex<Progress>,
        usage: Usage,
        bytes: usize,
        must_wait: impl Fn() -> bool,
        take: impl FnOnce() -> F,
    ) -> T {
        loop {
            let mut progress = queue.lock().await;
            while !self.has_room(usage, bytes) {
                let used = self.used(usage);
                if used < std::mem::replace(&mut progress.used, used) {
                    progress.since = Instant::now();
                }
                if progress.since.elapsed() >= STALL_TIME {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
            if self.has_room(usage, bytes) || !must_wait() {
                let taken = take().await;
                *progress = Progress { used: self.used(usage), since: Instant::now() };
                return taken;
            }
            drop(progress);
            sleep(STALL_TIME / 4).await;
        }
    }
}

impl DeliveryMemory for MemoryBudget {
    fn charge(&self, bytes: usize) -> Box<dyn Charged> {
        Box::new(MemoryBudget::charge(self, Usage::Deliveries, bytes))
    }

    fn has_spare(&self) -> bool {
        self.has_room(Usage::Deliveries, self.input_share() / 2)
    }

    fn admit(&self) -> BoxFuture<'_, Turn> {
        let Backpressure { deliveries, decoders, .. } = &self.0.backpressure;
        // A sink's own window bounds what it can add.
        let wait = self.wait_for_room(
            deliveries,
            Usage::Deliveries,
            0,
            || false,
            || decoders.clone().acquire_owned(),
        );
        Box::pin(async { wait.await.ok() })
    }
}

impl Charged for Charge {
    fn set(&mut self, bytes: usize) {
        Charge::set(self, bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::timeout;

    use super::*;

    const SHARE: usize = 1_000;

    fn budget() -> MemoryBudget {
        MemoryBudget::of_bytes((SHARE * SHARE_DIVISOR) as u64)
    }

    #[tokio::test(start_paused = true)]
    async fn frames_that_are_processed_never_exceed_their_share() {
        let budget = budget();
        let frames = (0..300)
            .map(|n| (n * 613 % SHARE + 1, Duration::from_millis(n as u64 * 97 % 500), &budget));
        join_all(frames.map(async |(bytes, work, budget)| {
            let _charge = budget.reserve_frame(bytes, || false).await;
            assert!(budget.used(Usage::Frames) <= SHARE);
            sleep(work).await;
        }))
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn large_frames_stop_at_the_ceiling_while_nothing_is_released_and_small_ones_pass() {
        const BYTES: usize = CEILING_INPUT_BYTES_MIN;
        let budget = MemoryBudget::of_bytes((2 * BYTES * SHARE_DIVISOR) as u64);
        let frame = |bytes| timeout(100 * STALL_TIME, budget.reserve_frame(bytes, || false));
        let held = join_all([BYTES; 40].map(frame)).await;
        assert_eq!(held.iter().flatten().count(), 2 * CEILING_SHARES);
        assert!(frame(BYTES - 1).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_holder_blocks_only_those_with_a_backlog() {
        let budget = budget();
        let _stalled = budget.reserve_frame(SHARE, || false).await;
        let (with_backlog, without) = tokio::join!(
            timeout(10 * STALL_TIME, budget.reserve_frame(1, || true)),
            timeout(2 * STALL_TIME, budget.reserve_frame(1, || false)),
        );
        assert!(with_backlog.is_err() && without.is_ok());
    }
}

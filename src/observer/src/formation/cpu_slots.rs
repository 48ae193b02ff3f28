//! Limits how many formations process documents concurrently (ADR 0047).
//!
//! Without a limit, every busy formation gets its own thread. The threads then outnumber those of consensus and the
//! API, which wait for the CPU, and each of them keeps partly used pages of the allocator.

use std::pin::pin;
use std::sync::LazyLock;
use std::thread::available_parallelism;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// More than one, because work may wait for the disk.
const SLOTS_PER_CORE: usize = 2;
/// Work that takes longer continues without its slot, so that expensive documents can't block other formations.
const SLOT_TIME_MAX: Duration = Duration::from_millis(25);

/// The slots of this process.
pub(super) static CPU_SLOTS: LazyLock<CpuSlots> = LazyLock::new(|| {
    CpuSlots(Semaphore::new(SLOTS_PER_CORE * available_parallelism().map_or(1, usize::from)))
});

/// Slots that are granted in the order of the requests.
pub(super) struct CpuSlots(Semaphore);

impl CpuSlots {
    /// Starts `work` when a slot is free, and waits for its result.
    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let slot = self.0.acquire().await;
        let finished = timeout(SLOT_TIME_MAX, &mut work).await;
        drop(slot);
        match finished {
            Ok(result) => result,
            Err(_) => work.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Runs work of these durations in two slots, and returns when each finished.
    async fn finished_ms(durations_ms: &[u64]) -> Vec<u128> {
        let (slots, started) = (CpuSlots(Semaphore::new(2)), Instant::now());
        let work = async |duration_ms| {
            sleep(Duration::from_millis(duration_ms)).await;
            started.elapsed().as_millis()
        };
        join_all(durations_ms.iter().map(|duration_ms| slots.run(work(*duration_ms)))).await
    }

    #[tokio::test(start_paused = true)]
    async fn work_waits_for_a_slot_in_order() {
        assert_eq!(finished_ms(&[10; 5]).await, [10, 10, 20, 20, 30]);
    }

    #[tokio::test(start_paused = true)]
    async fn expensive_work_gives_up_its_slot_and_still_finishes() {
        assert_eq!(finished_ms(&[9000, 9000, 1]).await, [9000, 9000, 26]);
    }
}

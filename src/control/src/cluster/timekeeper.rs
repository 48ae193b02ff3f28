//! The leader's task that keeps the cluster's clock running while nothing is written (ADR 0015).
//!
//! Only entries advance that clock. Without one, a credential could expire unrecorded and be revived by a clock that is
//! behind, and an idle period would look like a shutdown.

use std::error::Error;
use std::time::{Duration, Instant};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{ClockJump, CommitCursors};
use peat_gateway_state::query::next_expiry;
use peat_gateway_state::{Command, ReadError, Reader, query};

/// Maximum time without an entry, in ms. It is short enough not to be recorded as a gap of the clock.
const IDLE_MS_MAX: u64 = ClockJump::TOLERANCE_MS / 2;
/// Interval between two looks at the wall clock and the applied index, in ms.
const POLL_INTERVAL_MS: u64 = 200;
/// The pause after a search for the next expiry as a multiple of its duration, so that many credentials take 2% of a core.
const IDLE_FACTOR: u32 = 50;
/// The limit of that pause, and the pause after a failure.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Runs until this node loses leadership.
pub async fn keep_time(work: LeaderWork) {
    let mut timekeeper =
        Timekeeper { work: &work, applied: 0, due_at: 0, search_after: Instant::now() };
    let task = async {
        loop {
            let pause = timekeeper.step().await.unwrap_or_else(|error| {
                // Whatever keeps a leader from writing has an alarm of its own.
                tracing::debug!(%error, "failed to advance the cluster's clock; retrying");
                PAUSE_MAX
            });
            tokio::time::sleep(pause).await;
        }
    };
    work.shutdown.run_until_cancelled(task).await;
}

struct Timekeeper<'a> {
    work: &'a LeaderWork,
    /// The log index from which `due_at` was computed.
    applied: u64,
    /// Unix time in ms at which the next entry is needed.
    due_at: u64,
    search_after: Instant,
}

impl Timekeeper<'_> {
    /// Writes an entry if one is due. Returns the pause until the next step.
    async fn step(&mut self) -> Result<Duration, Box<dyn Error + Send + Sync>> {
        let applied = self.work.handle.changes().borrow().applied;
        let started = Instant::now();
        if applied != self.applied && started >= self.search_after {
            self.due_at = self.work.read(due_at).await?;
            self.applied = applied;
            self.search_after = Instant::now() + PAUSE_MAX.min(started.elapsed() * IDLE_FACTOR);
        }
        let left_ms = self.due_at.saturating_sub(unix_ms());
        if left_ms > 0 {
            return Ok(Duration::from_millis(left_ms.min(POLL_INTERVAL_MS)));
        }
        if self.work.read(query::clock).await?.now < self.due_at {
            // This command changes nothing else, and every cluster version has it.
            let nothing = CommitCursors { fence: self.work.fence, advances: Vec::new() };
            self.work.propose(Command::CommitCursors(nothing)).await?;
        }
        Ok(Duration::from_millis(POLL_INTERVAL_MS))
    }
}

fn due_at(state: &dyn Reader) -> Result<u64, ReadError> {
    let now = query::clock(state)?.now;
    Ok(next_expiry(state, now)?.unwrap_or(u64::MAX).min(now + IDLE_MS_MAX))
}

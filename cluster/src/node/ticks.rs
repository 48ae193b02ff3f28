//! Pauses openraft's ticks while they can have no effect.
//!
//! openraft runs its main loop on a tick about five times per heartbeat interval, which would be the largest
//! cost of an idle node. A tick only sends a heartbeat or starts an election, if one is due.
//!
//! ```text
//!  leader:    heartbeat sent      ──► paused until shortly before the next heartbeat is due
//!  follower:  heartbeat processed ──► paused for the minimum election timeout
//!  any other state                ──► not paused
//! ```
//!
//! Every pause ends on a timer, and openraft resumes in the same phase. So it still makes every timing
//! decision itself, on the same ticks as without the pauses.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::MetricsRecorder;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use crate::config::Timing;

/// A leader's pause ends one part in this many of the heartbeat interval early, which is less than one tick.
const EARLY_RESUME_DIVISOR: u32 = 8;

/// Pauses and resumes the ticks until `shutdown`.
pub(super) async fn run(core: &Core, shutdown: CancellationToken) {
    shutdown.run_until_cancelled(pause_between_heartbeats(core)).await;
    core.raft.runtime_config().tick(true);
}

/// Returns when Raft has shut down.
async fn pause_between_heartbeats(core: &Core) {
    let (sender, mut heartbeats) = watch::channel(Instant::now());
    if core.raft.set_metrics_recorder(Some(Arc::new(SentHeartbeats(sender)))).await.is_err() {
        return;
    }
    let own = core.node_id().0;
    let mut metrics = core.raft.server_metrics();
    let mut sent_at: Option<Instant> = None;
    loop {
        let (state, follows_another) = {
            let now = metrics.borrow_and_update();
            // The only voter campaigns on the next tick, without waiting for a timeout.
            let has_other_voter = now.membership_config.voter_ids().any(|voter| voter != own);
            (now.state, has_other_voter && now.current_leader.is_some_and(|leader| leader != own))
        };
        let heartbeat_age = match state {
            ServerState::Leader => sent_at.map(|at| at.elapsed()),
            _ => core.contact.known().filter(|_| follows_another).map(|(age, _)| age),
        };
        let pause = heartbeat_age.and_then(|age| remaining_pause(&core.timing, state, age));
        core.raft.runtime_config().tick(pause.is_none());
        let recheck = pause.unwrap_or(core.timing.election_timeout_min);
        sent_at = tokio::select! {
            changed = metrics.changed() => if changed.is_ok() { None } else { return },
            Ok(()) = heartbeats.changed() => Some(*heartbeats.borrow_and_update()),
            () = tokio::time::sleep(recheck) => None,
        };
    }
}

/// Returns how much longer ticks have no effect on a node that sent or processed a heartbeat `age` ago.
fn remaining_pause(timing: &Timing, state: ServerState, age: Duration) -> Option<Duration> {
    let pause = match state {
        ServerState::Leader => {
            timing.heartbeat_interval - timing.heartbeat_interval / EARLY_RESUME_DIVISOR
        }
        // An election usually waits for the leader's lease too, but a leadership transfer cancels the lease.
        ServerState::Follower | ServerState::Learner => timing.election_timeout_min,
        ServerState::Candidate | ServerState::Shutdown => return None,
    };
    pause.checked_sub(age).filter(|left| !left.is_zero())
}

/// Publishes when this node last sent heartbeats. openraft reports that only to a metrics recorder.
#[derive(Debug)]
struct SentHeartbeats(watch::Sender<Instant>);

impl MetricsRecorder for SentHeartbeats {
    fn increment_heartbeat(&self) {
        self.0.send_replace(Instant::now());
    }

    fn increment_vote(&self) {}
    fn increment_append(&self) {}
    fn record_apply_batch(&self, _: u64) {}
    fn record_append_batch(&self, _: u64) {}
    fn record_write_batch(&self, _: u64) {}
    fn set_current_term(&self, _: u64) {}
    fn set_last_log_index(&self, _: u64) {}
    fn set_committed_index(&self, _: u64) {}
    fn set_applied_index(&self, _: u64) {}
    fn set_snapshot_index(&self, _: u64) {}
    fn set_purged_index(&self, _: u64) {}
    fn set_server_state(&self, _: u8) {}
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use openraft::ServerState;

    use super::remaining_pause;
    use crate::config::Timing;

    #[test]
    fn pause_ends_before_a_heartbeat_or_an_election_is_due() {
        let timing = Timing::default();
        let left = |state, age| remaining_pause(&timing, state, age);
        let age = Duration::from_millis(10);
        assert!(age + left(ServerState::Leader, age).unwrap() < timing.heartbeat_interval);
        assert_eq!(age + left(ServerState::Follower, age).unwrap(), timing.election_timeout_min);
        assert_eq!(left(ServerState::Leader, timing.heartbeat_interval), None);
        assert_eq!(left(ServerState::Follower, timing.election_timeout_min), None);
        assert_eq!(left(ServerState::Candidate, Duration::ZERO), None);
    }
}

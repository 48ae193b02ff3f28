//! Electing early: a follower that sees the leader's connection close needn't wait out the election
//! timeout.
//!
//! ```text
//!  append stream of the leader ends ──► its lease ends here ──► pre-vote, again every 25 ms, until
//!                                       (nobody may vote         another leads, the old one is heard
//!                                        before that)            again, or the usual timeout takes over
//! ```
//!
//! A killed process closes its connections at once; a lost machine or a cut cable doesn't, and is
//! left to the election timeout. Nothing is risked: a pre-vote changes no term, and is refused by
//! any voter that still hears the leader. The followers take turns, so that they don't split the
//! vote.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::core::Core;

/// Most unhandled reports of a lost connection to the leader. Further reports add nothing and are
/// dropped.
const LOST_MAX: usize = 4;
/// Each follower waits this much longer than the one before it.
const TURN: Duration = Duration::from_millis(30);
/// Pause between two tries: the other followers' leases end a little earlier or later than this
/// node's.
const RETRY_PAUSE: Duration = Duration::from_millis(25);
/// After this many leases the usual timeout has taken over.
const LEASES_MAX: u32 = 2;

/// Reports the end of a leader's append stream to the task that campaigns.
#[derive(Clone)]
pub(crate) struct LostLeader {
    sender: mpsc::Sender<u64>,
}

/// The receiving end of [`LostLeader`]: ids of leaders whose streams have ended.
pub(crate) struct LostLeaders(mpsc::Receiver<u64>);

/// Lives as long as a leader's append stream, and reports the loss of that leader when dropped.
pub(crate) struct StreamOfLeader {
    leader: u64,
    lost: LostLeader,
}

impl LostLeader {
    /// Creates the channel for reports of lost leaders.
    pub(crate) fn channel() -> (Self, LostLeaders) {
        let (sender, receiver) = mpsc::channel(LOST_MAX);
        (Self { sender }, LostLeaders(receiver))
    }

    /// Watches a stream of `leader`.
    pub(crate) fn watch(&self, leader: u64) -> StreamOfLeader {
        StreamOfLeader { leader, lost: self.clone() }
    }
}

impl Drop for StreamOfLeader {
    fn drop(&mut self) {
        // With a full queue, a check of the leader is already pending.
        self.lost.sender.try_send(self.leader).ok();
    }
}

/// Campaigns when a leader's connection was lost, until `shutdown`.
pub(super) async fn run(core: &Core, mut lost: LostLeaders, shutdown: CancellationToken) {
    loop {
        let leader = tokio::select! {
            () = shutdown.cancelled() => return,
            leader = lost.0.recv() => leader,
        };
        let Some(leader) = leader else { return };
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = campaign(core, leader) => {}
        }
    }
}

async fn campaign(core: &Core, leader: u64) {
    let lease = core.timing.election_timeout_max;
    let give_up_at = Instant::now() + lease * LEASES_MAX;
    let Some(turn) = turn(core, leader) else { return };
    // A leader that was never heard may have just been elected, so its lease counts from now.
    let begun = Instant::now();
    let mut said = false;
    // A node that isn't fit to lead doesn't campaign.
    while core.health.may_lead() && still_leads(core, leader) && Instant::now() < give_up_at {
        let heard = core.contact.age().unwrap_or_else(|| begun.elapsed());
        let left = (lease + turn).saturating_sub(heard);
        if !left.is_zero() {
            // The leader may be heard again meanwhile: only its append stream has ended.
            tokio::time::sleep(left).await;
            continue;
        }
        if !std::mem::replace(&mut said, true) {
            let leader = format!("{leader:016x}");
            tracing::info!(
                leader,
                "the leader's connection is gone and its lease over: campaigning"
            );
        }
        if core.raft.trigger().elect(true).await.is_err() {
            return;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// How much longer than the first follower this one waits; `None` without a vote.
fn turn(core: &Core, leader: u64) -> Option<Duration> {
    let metrics = core.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let own = core.node_id().0;
    let mut others: Vec<u64> =
        metrics.membership_config.voter_ids().filter(|voter| *voter != leader).collect();
    others.sort_unstable();
    let place = others.iter().position(|voter| *voter == own)?;
    Some(TURN * u32::try_from(place).unwrap_or(u32::MAX))
}

fn still_leads(core: &Core, leader: u64) -> bool {
    let metrics = core.raft.server_metrics();
    let current = metrics.borrow_watched().current_leader;
    current == Some(leader)
}

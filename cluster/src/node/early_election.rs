//! Early elections: a follower that sees the leader's connection close doesn't have to wait for the election
//! timeout.
//!
//! ```text
//!  leader's append stream closes ──► lease expires here ──► pre-vote every 25 ms, until another node
//!                                    (no node may vote      is elected, the old leader is heard from,
//!                                     before that)          or the normal timeout takes over
//! ```
//!
//! A killed process closes its connections immediately. A failed machine or a cut cable doesn't, so those
//! cases are left to the election timeout. This is safe: a pre-vote doesn't change the term, and is rejected
//! by any voter that still hears from the leader. The followers stagger their attempts to avoid a split vote.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::core::Core;

/// Maximum number of pending reports of a lost leader connection. Further reports are redundant and are
/// dropped.
const LOST_MAX: usize = 4;
/// Each follower waits this much longer than the one before it, and a round trip more, in which that one's pre-vote
/// turns into a vote.
const STAGGER: Duration = Duration::from_millis(30);
/// Delay between attempts. The other followers' leases expire slightly earlier or later than this
/// node's.
const RETRY_DELAY: Duration = Duration::from_millis(25);
/// Number of lease periods after which the normal election timeout takes over.
const LEASES_MAX: u32 = 2;

/// Notifies the election task when a leader's append stream closes.
#[derive(Clone)]
pub(crate) struct LostLeader {
    sender: mpsc::Sender<u64>,
}

/// The receiving end of [`LostLeader`]: IDs of leaders whose streams have closed.
pub(crate) struct LostLeaders(mpsc::Receiver<u64>);

/// Lives as long as a leader's append stream, and reports the loss of that leader when dropped.
pub(crate) struct LeaderStreamGuard {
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
    pub(crate) fn watch(&self, leader: u64) -> LeaderStreamGuard {
        LeaderStreamGuard { leader, lost: self.clone() }
    }
}

impl Drop for LeaderStreamGuard {
    fn drop(&mut self) {
        // If the queue is full, a check of the leader is already pending.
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
    let Some(turn) = stagger(core, leader) else { return };
    // A leader that this node has never heard from may have just been elected, so its lease starts now.
    let started = Instant::now();
    let mut logged = false;
    // A node that isn't eligible to lead doesn't campaign.
    while core.health.may_lead() && still_leads(core, leader) && Instant::now() < give_up_at {
        let contact_age = core.contact.age().unwrap_or_else(|| started.elapsed());
        let left = (lease + turn).saturating_sub(contact_age);
        if !left.is_zero() {
            // The leader may be heard from again in the meantime, since only its append stream has closed.
            tokio::time::sleep(left).await;
            continue;
        }
        if !std::mem::replace(&mut logged, true) {
            let leader = format!("{leader:016x}");
            tracing::info!(
                leader,
                "lost the connection to the leader and its lease has expired; starting an election"
            );
        }
        if core.raft.trigger().elect(true).await.is_err() {
            return;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// How much longer than the first follower this node waits; `None` if it isn't a voter.
fn stagger(core: &Core, leader: u64) -> Option<Duration> {
    let metrics = core.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let own = core.node_id().0;
    let mut others: Vec<u64> =
        metrics.membership_config.voter_ids().filter(|voter| *voter != leader).collect();
    others.sort_unstable();
    let rank = others.iter().position(|voter| *voter == own)?;
    Some((STAGGER + core.peers.round_trip()) * u32::try_from(rank).unwrap_or(u32::MAX))
}

fn still_leads(core: &Core, leader: u64) -> bool {
    let metrics = core.raft.server_metrics();
    let current = metrics.borrow_watched().current_leader;
    current == Some(leader)
}

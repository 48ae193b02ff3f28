//! Silences a leader that has lost its quorum but may still reach some followers.
//!
//! ```text
//!   leader ──heartbeats──► bridge ◄──pre-votes── two followers that the leader no longer reaches
//! ```
//!
//! The bridge rejects every candidate while it hears from the leader, so the connected majority would never elect
//! one. The leader therefore pauses for long enough for an election, and then checks for a quorum again. Followers
//! whose responses are lost do the same as the bridge, so a leader that hears nobody pauses too.
//!
//! openraft's `quorum_loss_probe_interval` does the same, but as soon as the lease expires. With a round trip of more than
//! half a lease, that happens between any two heartbeats, and the pause then prevents the next acknowledgment.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::SerdeInstantOf;
use tokio::time::sleep;

use super::core::Core;
use super::roles::RoleWatch;
use crate::raft::TypeConfig;

/// Number of consecutive checks, half a lease apart, that must find no quorum.
const CHECKS: u32 = 4;
/// The same between pauses while no voter responds. The voters are probably down, and a pause would delay their return.
const CHECKS_IF_ALONE: u32 = 40;
/// Length of the pause, in leases. A follower waits for up to four before it campaigns.
const PAUSE_LEASES: u32 = 6;

/// Runs until Raft shuts down.
pub(super) async fn run(core: &Core) {
    let mut roles = RoleWatch::new(core);
    loop {
        let is_at_risk =
            core.leader() == Some(core.node_id()) && core.membership().voter_ids().count() > 2;
        let changed = tokio::select! {
            changed = roles.changed() => changed,
            () = watch_quorum(core), if is_at_risk => true,
        };
        core.peers.set_silent(false);
        if !changed {
            return;
        }
    }
}

/// Never returns.
async fn watch_quorum(core: &Core) {
    let lease = core.timing.election_timeout_max;
    let mut failed = 0;
    let mut has_paused = false;
    loop {
        sleep(lease / 2).await;
        let contact = contact(core, lease + 2 * core.peers.round_trip());
        (failed, has_paused) =
            if contact == Contact::Quorum { (0, false) } else { (failed + 1, has_paused) };
        if failed < if has_paused && contact == Contact::Nobody { CHECKS_IF_ALONE } else { CHECKS }
        {
            continue;
        }
        if !has_paused {
            tracing::warn!(
                "this leader hears from no quorum; pausing heartbeats so that the others can elect a leader"
            );
        }
        core.peers.set_silent(true);
        sleep(lease * PAUSE_LEASES + 8 * core.peers.round_trip()).await;
        core.peers.set_silent(false);
        failed = 0;
        has_paused = true;
    }
}

/// The voters that have acknowledged this leader recently.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Quorum,
    Minority,
    Nobody,
}

fn contact(core: &Core, age_max: Duration) -> Contact {
    let metrics = core.raft.metrics().borrow_watched().clone();
    let is_recent = |at: &SerdeInstantOf<TypeConfig>| at.into_inner().elapsed() <= age_max;
    let others = metrics.membership_config.voter_ids().filter(|voter| *voter != metrics.id);
    let mut acks = others.filter_map(|voter| *metrics.heartbeat.as_ref()?.get(&voter)?);
    if metrics.last_quorum_acked.as_ref().is_some_and(is_recent) {
        Contact::Quorum
    } else if acks.any(|at| is_recent(&at)) {
        Contact::Minority
    } else {
        Contact::Nobody
    }
}

//! Monitors free disk space. Writes are rejected before the disk is full, reads continue, and the alarm clears
//! automatically.
//!
//! ```text
//!  every node:  free < low ─► alarm `no_space`        free < critical ─► the ballast is deleted
//!  the leader:  low on space, but another voter isn't ─► transfers leadership
//!               so many voters low that the rest aren't a quorum ─► alarm `quorum_no_space`
//!  either alarm on the leader ─► client writes and observed changes are rejected, with no effect
//! ```
//!
//! Writes continue while only one follower is low on space. That follower shows an alarm in `cluster
//! status`, and exits when its disk is completely full.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::ids::NodeId;
use tokio_util::sync::CancellationToken;

use super::checks::Checks;
use crate::alarm_kinds::AlarmKind;
use crate::blocking::blocking;
use crate::config::StorageLimits;
use crate::node::core::Core;
use crate::node::status;
use crate::node::transfer::transfer_leadership;
use crate::status::{NodeStatus, Role};
use crate::store::space::{SpaceLevels, SpaceLimits, measure};

/// Interval between checks of the free space.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The leader polls the other nodes' free space once every this many local checks.
const POLLS_PER_QUERY: u32 = 4;
/// Timeout for the other nodes' responses. An unresponsive node isn't counted as low on space.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long another voter may take to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks the free space of this node, and on the leader of all voters, until `shutdown`.
pub(crate) async fn run(
    core: &Core,
    checks: &Checks,
    limits: StorageLimits,
    shutdown: CancellationToken,
) {
    if limits.free_bytes_min == 0 || limits.free_percent_min == 0 {
        return;
    }
    let root = core.store.directory().root().to_owned();
    let mut polls: u32 = 0;
    loop {
        check_local(core, checks, &root, &limits).await;
        if polls.is_multiple_of(POLLS_PER_QUERY) || core.health.has(AlarmKind::NoSpace) {
            check_voters(core).await;
        }
        polls = polls.wrapping_add(1);
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

/// Measures the free space, raises or clears the alarm, and creates or deletes the ballast.
async fn check_local(core: &Core, checks: &Checks, root: &Path, limits: &StorageLimits) {
    // `statvfs` can hang on a stuck file system, so the call runs on a blocking thread.
    let path = root.to_owned();
    let directory = core.store.directory().clone();
    let bytes_min = limits.free_bytes_min;
    let percent = limits.free_percent_min;
    let ballast = limits.ballast_bytes_max;
    let injected = checks.injected_space();
    let measured = blocking(move || {
        let space = injected.map_or_else(|| measure(&path), Ok)?;
        let limits = SpaceLimits::of(space.total_bytes, bytes_min, percent, ballast);
        let ballast = if space.free_bytes < limits.critical_bytes {
            directory.drop_ballast().map(|dropped| {
                if dropped {
                    tracing::warn!(free_bytes = space.free_bytes, "deleted the ballast");
                }
            })
        } else if space.free_bytes >= limits.clear_bytes + limits.ballast_bytes {
            directory.take_ballast(limits.ballast_bytes)
        } else {
            Ok(())
        };
        if let Err(error) = ballast {
            tracing::debug!(%error, "could not create or delete the ballast");
        }
        std::io::Result::Ok((space, limits))
    });
    let (space, limits) = match measured.await {
        Ok(Ok(measured)) => measured,
        Ok(Err(error)) => {
            tracing::warn!(%error, "could not measure the free space of the data directory");
            return;
        }
        Err(_) => return,
    };
    checks.set_space(space, limits.low_bytes);
    let levels = SpaceLevels::above(limits.low_bytes, space.total_bytes);
    core.health.needs_space.store(space.free_bytes < levels.trim_bytes, Ordering::Relaxed);
    let short = core.health.has(AlarmKind::NoSpace);
    if space.free_bytes < limits.low_bytes {
        // Whole MiB keep the alarm's text from changing with every write.
        let cause = format!(
            "the data directory has {} MiB free, below {} MiB",
            space.free_bytes >> 20,
            limits.low_bytes >> 20
        );
        core.health.raise(
            AlarmKind::NoSpace,
            Diagnosis::new(cause, "free some space or enlarge the disk"),
        );
    } else if short && space.free_bytes >= limits.clear_bytes {
        core.health.clear(AlarmKind::NoSpace);
    }
}

/// On the leader, evaluates the free space of all voters' disks.
async fn check_voters(core: &Core) {
    if core.leader() != Some(core.node_id()) {
        core.health.clear(AlarmKind::QuorumNoSpace);
        core.health.voter_needs_space.store(false, Ordering::Relaxed);
        return;
    }
    let voters: Vec<u64> = {
        let metrics = core.raft.server_metrics();
        let metrics = openraft::async_runtime::WatchReceiver::borrow_watched(&metrics);
        metrics.membership_config.voter_ids().collect()
    };
    let mut members = status::members(core, QUERY_TIMEOUT).await;
    members.retain(|member| voters.contains(&member.node_id.0));
    let needs_space = members.iter().any(|member| member.needs_space);
    core.health.voter_needs_space.store(needs_space, Ordering::Relaxed);
    match decide(core.node_id(), &members, voters.len()) {
        Decision::Nothing => core.health.clear(AlarmKind::QuorumNoSpace),
        Decision::Reject(short) => {
            let cause = format!("the disks of {short} of {} voters are nearly full", voters.len());
            core.health
                .raise(AlarmKind::QuorumNoSpace, Diagnosis::new(cause, "free some space on them"));
        }
        Decision::Transfer(to) => {
            core.health.clear(AlarmKind::QuorumNoSpace);
            match transfer_leadership(core, Some(to), TRANSFER_TIMEOUT).await {
                Ok(node) => {
                    tracing::warn!(%node, "the disk is nearly full; transferred leadership")
                }
                Err(error) => tracing::warn!(%error, "could not transfer leadership"),
            }
        }
    }
}

/// What a leader should do.
#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Nothing,
    /// This many voters are low on space, and the rest don't form a quorum.
    Reject(usize),
    /// The leader is low on space, and transfers leadership to this voter, which has free space.
    Transfer(NodeId),
}

fn decide(own: NodeId, voters: &[NodeStatus], voters_count: usize) -> Decision {
    let short = |voter: &NodeStatus| {
        voter.alarms.iter().any(|alarm| alarm.code == AlarmKind::NoSpace.name())
    };
    let short_count = voters.iter().filter(|voter| short(voter)).count();
    let quorum = voters_count / 2 + 1;
    if short_count > 0 && voters_count - short_count < quorum {
        return Decision::Reject(short_count);
    }
    let is_short = voters.iter().any(|voter| voter.node_id == own && short(voter));
    let roomy = voters.iter().filter(|voter| {
        let healthy = voter.alarms.is_empty() && matches!(voter.role, Role::Follower);
        voter.node_id != own && healthy
    });
    match roomy.max_by_key(|voter| voter.last_log_index) {
        Some(voter) if is_short => Decision::Transfer(voter.node_id),
        _ => Decision::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Alarm;

    fn voter(id: u64, last_log_index: u64, short: bool) -> NodeStatus {
        let alarm = Alarm { code: "no_space".to_owned(), detail: String::new() };
        NodeStatus {
            node_id: NodeId(id),
            name: String::new(),
            http_address: String::new(),
            peer_address: String::new(),
            role: if id == 1 { Role::Leader } else { Role::Follower },
            term: 1,
            applied_index: 0,
            last_log_index,
            voter: true,
            reachable: true,
            matched_index: None,
            lag: None,
            last_contact_ms: None,
            versions: None,
            problem: None,
            state_hash: None,
            needs_space: false,
            build_version: String::new(),
            alarms: if short { vec![alarm] } else { Vec::new() },
        }
    }

    #[test]
    fn leader_low_on_space_transfers_to_the_most_up_to_date_voter() {
        let voters = [voter(1, 90, true), voter(2, 80, false), voter(3, 85, false)];
        assert_eq!(decide(NodeId(1), &voters, 3), Decision::Transfer(NodeId(3)));
    }

    #[test]
    fn single_follower_low_on_space_changes_nothing() {
        let voters = [voter(1, 90, false), voter(2, 80, true), voter(3, 85, false)];
        assert_eq!(decide(NodeId(1), &voters, 3), Decision::Nothing);
    }

    #[test]
    fn leader_rejects_writes_if_voters_with_space_are_not_a_quorum() {
        let voters = [voter(1, 90, false), voter(2, 80, true), voter(3, 85, true)];
        assert_eq!(decide(NodeId(1), &voters, 3), Decision::Reject(2));
        assert_eq!(decide(NodeId(1), &[voter(1, 90, true)], 1), Decision::Reject(1));
        // An unresponsive node isn't counted as low on space.
        assert_eq!(decide(NodeId(1), &voters[..2], 3), Decision::Nothing);
    }
}

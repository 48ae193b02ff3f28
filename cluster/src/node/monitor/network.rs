//! Checks this node's own connections to the other members.
//!
//! ```text
//!  every member, on the lane of votes ──► the round trip, which extends short timeouts ──► alarm `slow_network`
//!  the leader, on the lane of requests ──no response twice──► alarm `leader_unreachable`: not ready
//! ```
//!
//! The pings also keep the lane of votes open between followers, so that an election needs neither DNS nor a handshake.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_host::problems::Diagnosis;
use tokio::time::{Instant, sleep, timeout};

use crate::alarm_kinds::AlarmKind;
use crate::node::core::Core;
use crate::node::roles::RoleWatch;
use crate::transport::peers::Lane;
use peat_gateway_host::causes::chain;

/// Delay between pings.
const INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a ping, besides the round trips of a handshake.
const PING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Number of consecutive rounds that must be too slow for the alarm.
const SLOW_ROUNDS: u32 = 3;

/// Measures the round trips until Raft shuts down.
pub(crate) async fn measure_round_trips(core: &Core) {
    let mut roles = RoleWatch::new(core);
    let mut previous = BTreeMap::new();
    let mut slow_rounds = 0;
    loop {
        let membership = core.membership();
        let others: Vec<_> =
            membership.nodes().filter(|(node, _)| **node != core.node_id().0).collect();
        let pings = others.iter().map(|(node, member)| async move {
            let began = Instant::now();
            ping(core, **node, &member.peer_address, Lane::Urgent).await.ok()?;
            Some((**node, began.elapsed()))
        });
        let latest: BTreeMap<u64, Duration> = join_all(pings).await.into_iter().flatten().collect();
        // The lower of two samples excludes a handshake, or a moment without CPU time.
        let round_trip = |voter| Some(*latest.get(&voter)?.min(previous.get(&voter)?));
        let mut round_trips: Vec<Duration> =
            membership.voter_ids().filter_map(round_trip).collect();
        round_trips.sort_unstable();
        previous = latest;
        if let Some(longest) = round_trips.last() {
            core.peers.set_round_trip(*longest);
        }
        let others_needed = membership.voter_ids().count() / 2;
        let to_quorum = others_needed.checked_sub(1).and_then(|last| round_trips.get(last));
        let problem = to_quorum
            .and_then(|round_trip| too_slow(*round_trip, core.timing.election_timeout_max));
        slow_rounds = if problem.is_some() { slow_rounds + 1 } else { 0 };
        core.health.set(AlarmKind::SlowNetwork, problem.filter(|_| slow_rounds >= SLOW_ROUNDS));
        if !others.is_empty() {
            sleep(INTERVAL).await;
        } else if !roles.changed().await {
            return;
        }
    }
}

/// Describes a round trip that leaves too little of the leader's lease for a write to be accepted.
fn too_slow(round_trip: Duration, lease: Duration) -> Option<Diagnosis> {
    // Rounding keeps the text from changing with every sample.
    let round_trip_ms = round_trip.as_millis().next_multiple_of(50);
    (round_trip > lease * 3 / 4).then(|| {
        let cause = format!(
            "a round trip from this node to a quorum takes about {round_trip_ms} ms, which is too \
             long for an election timeout of {} ms",
            lease.as_millis()
        );
        let remedy = format!(
            "set PEAT_ELECTION_TIMEOUT_MS_MIN={} and PEAT_ELECTION_TIMEOUT_MS_MAX={} on all nodes",
            2 * round_trip_ms,
            4 * round_trip_ms
        );
        Diagnosis::new(cause, remedy)
    })
}

/// Checks that this node can forward requests to its leader, until Raft shuts down.
pub(crate) async fn check_leader(core: &Core) {
    let mut roles = RoleWatch::new(core);
    loop {
        let membership = core.membership();
        let leader = core.leader().filter(|leader| *leader != core.node_id());
        let leader = leader.and_then(|leader| Some((leader.0, membership.get_node(&leader.0)?)));
        let check = async {
            let Some((node, member)) = leader else { return std::future::pending().await };
            let ping = || ping(core, node, &member.peer_address, Lane::Requests);
            loop {
                sleep(INTERVAL).await;
                let failure = match ping().await {
                    Ok(()) => None,
                    Err(_) => ping().await.err(),
                };
                // A leader that isn't heard from either is simply down.
                let problem = failure.filter(|_| core.has_leader_contact()).map(|why| {
                    let cause = format!(
                        "this node hears from the leader {}, but can't connect to it at {} ({why}), and so can't forward \
                         requests", member.name, member.peer_address );
                    Diagnosis::new(cause, "check the firewall, the network policy and DNS")
                });
                core.health.set(AlarmKind::LeaderUnreachable, problem);
            }
        };
        let changed = tokio::select! {
            changed = roles.changed() => changed,
            () = check => true,
        };
        core.health.clear(AlarmKind::LeaderUnreachable);
        if !changed {
            return;
        }
    }
}

async fn ping(core: &Core, node: u64, address: &str, lane: Lane) -> Result<(), String> {
    let peer = core.peers.peer(node, address);
    let limit = PING_TIMEOUT.max(core.timing.election_timeout_max) + 4 * core.peers.round_trip();
    let response = timeout(limit, peer.ping(lane)).await;
    peer.set_missing(!matches!(response, Ok(Ok(()))));
    match response {
        Ok(result) => result.map_err(|status| {
            std::error::Error::source(&status).map_or_else(|| status.message().to_owned(), chain)
        }),
        Err(_) => Err("no response".to_owned()),
    }
}

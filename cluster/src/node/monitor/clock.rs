//! Compares the voters' wall clocks. Consensus itself never reads the wall clock.
//!
//! ```text
//!  every node ──reads the clocks of──► the voters, every 2 s, and immediately if its own clock jumps
//!       └─► the lower median of the readings, extrapolated with the monotonic clock
//!  own clock more than 5 s from that ─► alarm `clock_wrong`: timestamps nothing, transfers leadership,
//!                                       campaigns only if no other node gets elected
//! ```
//!
//! Timestamps never decrease, so a single wrong clock would otherwise expire everything immediately, and then
//! nothing for a long time. See ADR 0015.
//!
//! The same requests reveal whether a member kept running while this node was down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_proto::cluster as proto;
use peat_gateway_state::command::ClockJump;
use peat_gateway_state::query::clock_jump;
use peat_gateway_state::{ReadError, query};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Response, Status};

use crate::alarm_kinds::AlarmKind;
use crate::blocking::blocking;
use crate::node::core::clocks::{OFFSET_MS_MAX, Reading, describe};
use crate::node::core::{Core, SharedCore};
use crate::node::transfer::stop_leading;
use crate::transport::admission;
use crate::transport::peers::Peer;

/// The offset at which the alarm clears. The gap to the limit keeps the alarm from flapping.
const OFFSET_MS_CLEAR: u64 = 4_000;
/// Interval between polling rounds.
const INTERVAL: Duration = Duration::from_secs(2);
/// Delay before retrying if no quorum responded, or if the clock was stepped during a round.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for a member's response, besides the round trips of a handshake.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The limit including those. A reading is off by at most half this time, so two right clocks never seem too far apart.
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_millis(OFFSET_MS_CLEAR);
/// The request's header with the caller's boot ID.
const BOOT_ID: &str = "peat-boot-id";
/// The response's header that specifies whether the responding process has seen an earlier one of the caller's node: `true` or `false`.
const KEPT_RUNNING: &str = "peat-kept-running";
/// The wall clock counts as stepped if its progress differs this much from the monotonic clock's.
const STEP_MS: u64 = 1_000;
/// The election timeouts without a leader after which a node campaigns although its clock is wrong.
const LEADERLESS_TIMEOUTS_MAX: u32 = 5;

/// Compares clocks until `shutdown`.
pub(crate) async fn run(core: &SharedCore, shutdown: CancellationToken) {
    loop {
        let delay = if compare_clocks(core).await {
            update_clock_alarm(core);
            if core.health.has(AlarmKind::ClockWrong) {
                pass_leadership_on(core).await;
            }
            INTERVAL
        } else {
            RETRY_DELAY
        };
        // Also without a quorum, because it matters how soon after the start a step happens.
        update_jump_alarms(core).await;
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = core.clocks.needed.notified() => {}
            () = tokio::time::sleep(delay) => {}
        }
    }
}

/// Queries all members for their time. Returns whether a quorum of voters responded.
async fn compare_clocks(core: &Core) -> bool {
    let membership = core.membership();
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let own = core.node_id().0;
    let begin = Reading { wall_ms: core.clocks.now_ms(), at: Instant::now() };
    let limit = RESPONSE_TIMEOUT_MAX.min(RESPONSE_TIMEOUT + 4 * core.peers.round_trip());
    let others = membership.nodes().filter(|(node, _)| **node != own);
    let queries = others.map(|(node, member)| async move {
        let peer = core.peers.peer(*node, &member.peer_address);
        let reading = tokio::time::timeout(limit, read_clock(core, &peer)).await.ok()?.ok()?;
        Some((*node, reading))
    });
    let mut readings: BTreeMap<u64, Reading> =
        join_all(queries).await.into_iter().flatten().collect();
    readings.retain(|node, _| voters.contains(node));
    let now = Reading { wall_ms: core.clocks.now_ms(), at: Instant::now() };
    if now.wall_ms.abs_diff(begin.now_ms()) > STEP_MS {
        // Other nodes' clocks may have been stepped at the same moment, for example by a shared host.
        tracing::info!("this node's clock was stepped during a clock comparison; retrying");
        return false;
    }
    if voters.contains(&own) {
        readings.insert(own, now);
    }
    core.clocks.update(voters.len(), &readings)
}

/// Reads a member's clock, and learns whether it kept running.
async fn read_clock(core: &Core, peer: &Peer) -> Result<Reading, Status> {
    let mut request = peer.request(proto::StatusRequest {})?;
    request.metadata_mut().insert(BOOT_ID, core.boot_id.into());
    let sent = Instant::now();
    let response = peer.cluster()?.status(request).await?;
    // An earlier release doesn't report this, and so may have kept running.
    if response.metadata().get(KEPT_RUNNING).is_none_or(|value| value != "false") {
        core.jumps.record_survivor();
    }
    // The member read its clock during the call, so the call's midpoint is off by half a round trip at most.
    Ok(Reading { wall_ms: response.get_ref().clock_ms, at: sent + sent.elapsed() / 2 })
}

/// Adds this node's time to its status, and whether it kept running while the caller was down.
pub(crate) fn respond(
    core: &Core,
    request: &MetadataMap,
    mut status: proto::StatusResponse,
) -> Response<proto::StatusResponse> {
    status.clock_ms = core.clocks.now_ms();
    let mut response = Response::new(status);
    let boot_id = request.get(BOOT_ID).and_then(|value| value.to_str().ok()?.parse().ok());
    if let Some(node) = admission::caller(request)
        && let Some(boot_id) = boot_id
    {
        let value = if core.jumps.has_outlived(node, boot_id) { "true" } else { "false" };
        response.metadata_mut().insert(KEPT_RUNNING, MetadataValue::from_static(value));
    }
    response
}

/// Raises or clears the alarm.
fn update_clock_alarm(core: &SharedCore) {
    let offset_ms = core.clocks.offset_ms();
    let distance_ms = offset_ms.map_or(0, i64::unsigned_abs);
    if let Some(offset_ms) = offset_ms.filter(|_| distance_ms > OFFSET_MS_MAX) {
        core.health.raise(AlarmKind::ClockWrong, describe(offset_ms));
        core.update_election_eligibility();
    } else if core.health.has(AlarmKind::ClockWrong) && distance_ms <= OFFSET_MS_CLEAR {
        core.health.clear(AlarmKind::ClockWrong);
        core.update_election_eligibility();
    }
}

/// Transfers leadership away from this node, whose clock is wrong.
///
/// If no other node gets elected, this one may have the longest log of the remaining majority. It then has to win an
/// election first, so that its successor receives that log.
async fn pass_leadership_on(core: &SharedCore) {
    let patience = core.timing.election_timeout_max * LEADERLESS_TIMEOUTS_MAX;
    if core.leader() == Some(core.node_id()) {
        // Not awaited, because the next round may show that the clock is correct again.
        tokio::spawn(stop_leading(core.clone()));
    } else if core.leader_age().is_none_or(|age| age > patience)
        && core.health.unhealthy_reason().is_none()
        && core.disk.is_confirmed()
    {
        // With a pre-vote, so that a leader that the others hear from isn't disturbed. It fails only if Raft has stopped.
        core.raft.trigger().elect(true).await.ok();
    }
}

/// Raises or clears the alarms about the cluster's own clock.
async fn update_jump_alarms(core: &SharedCore) {
    let shared = core.clone();
    let wall_ms = core.clocks.now_ms();
    let read = blocking(move || {
        let view = shared.store.view();
        // A node that is catching up has an old state, and one with a wrong clock has its own alarm.
        let is_judge =
            shared.leader() == Some(shared.node_id()) && !shared.health.has(AlarmKind::ClockWrong);
        let jump = shared.jumps.jump(&view, wall_ms)?;
        Ok::<_, ReadError>((
            query::clock(&view)?.now,
            if is_judge { jump } else { clock_jump(&view)? },
        ))
    });
    let Ok(Ok((cluster_ms, jump))) = read.await else { return };
    let is_ahead =
        cluster_ms > wall_ms + ClockJump::TOLERANCE_MS && !core.health.has(AlarmKind::ClockWrong);
    let ahead = is_ahead.then(|| {
        let cause = format!(
            "the cluster's clock is {} ahead of the nodes' clocks, so devices can't enroll, nothing \
             more expires, and new records have wrong times",
            duration(cluster_ms - wall_ms)
        );
        let remedy = "correct the nodes' clocks if they are behind; if they are right, run \
                      `peat-gateway cluster clock reset`";
        Diagnosis::new(cause, remedy)
    });
    let jumped = jump.filter(|_| !is_ahead).map(|jump| {
        let cause = format!(
            "the clock has jumped {} ahead, so nothing is deleted because of its age",
            duration(jump.to.saturating_sub(jump.from))
        );
        let remedy = "if the time is right, run `peat-gateway cluster clock confirm`, and \
                      otherwise correct it on all nodes";
        Diagnosis::new(cause, remedy)
    });
    core.health.set(AlarmKind::ClockAhead, ahead);
    core.health.set(AlarmKind::ClockJumped, jumped);
}

fn duration(ms: u64) -> String {
    match (ms + 30_000) / 60_000 {
        minutes @ ..120 => format!("{minutes} minutes"),
        minutes @ ..2_880 => format!("{} hours", minutes / 60),
        minutes => format!("{} days", (minutes + 720) / 1_440),
    }
}

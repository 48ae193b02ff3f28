//! Claims an epoch after openraft elects this node, which allows leader work to run.
//!
//! ```text
//!  elected in term 7 ──► ClaimEpoch{term 7} committed at index 90 and applied here
//!                    ──► Leader{term 7, epoch 90} ──► leader work runs, fenced by 90
//!  deposed           ──► Follower, immediately
//! ```

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::command::ClaimEpoch;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{Actor, Command, Envelope, Outcome};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::write::Proposals;
use crate::raft::TypeConfig;
use crate::status::Leadership;

/// Timeout for one claim, after which it is retried.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(5);
/// Initial backoff after a failed claim; doubles up to the maximum.
const CLAIM_BACKOFF_MIN: Duration = Duration::from_millis(20);
const CLAIM_BACKOFF_MAX: Duration = Duration::from_secs(1);

type ServerMetrics = openraft::type_config::alias::WatchReceiverOf<
    TypeConfig,
    openraft::metrics::RaftServerMetrics<TypeConfig>,
>;

/// Keeps `leadership` in sync with the Raft state until `shutdown`.
pub(crate) async fn run(
    core: &Core,
    proposals: Proposals<'_>,
    leadership: watch::Sender<Leadership>,
    shutdown: CancellationToken,
) {
    let mut metrics = core.raft.server_metrics();
    let mut health = core.health.changes();
    loop {
        health.mark_unchanged();
        // An ineligible node does no leader work, even while Raft considers it the leader.
        let term = leading_term(&metrics, core.node_id()).filter(|_| core.health.may_lead());
        let held = match *leadership.borrow() {
            Leadership::Leader { term, .. } => Some(term),
            Leadership::Follower => None,
        };
        if held.is_some() && held != term {
            tracing::info!(term = held, "lost leadership");
            leadership.send_replace(Leadership::Follower);
        }
        let claimed = async {
            if let Some(term) = term.filter(|term| held != Some(*term)) {
                claim(core, &proposals, term, &leadership).await;
            }
            std::future::pending::<()>().await;
        };
        // An abandoned claim could still commit after the next claim, and all leader work would
        // then be rejected for a stale epoch. So a claim is awaited until the term ends.
        let ended = async {
            loop {
                tokio::select! {
                    changed = metrics.changed() => if changed.is_err() { return true },
                    Ok(()) = health.changed() => {}
                }
                let now = leading_term(&metrics, core.node_id());
                if now.filter(|_| core.health.may_lead()) != term {
                    return false;
                }
            }
        };
        tokio::select! {
            () = shutdown.cancelled() => break,
            consensus_ended = ended => if consensus_ended { break },
            () = claimed => {}
            () = record_quorum_acks(core), if term.is_some() => {}
        }
    }
    leadership.send_replace(Leadership::Follower);
}

/// Periodically records when a quorum last acknowledged this leader. Never returns.
async fn record_quorum_acks(core: &Core) {
    loop {
        core.record_quorum_ack();
        tokio::time::sleep(core.timing.heartbeat_interval).await;
    }
}

fn leading_term(metrics: &ServerMetrics, node: NodeId) -> Option<u64> {
    let metrics = metrics.borrow_watched();
    let leads = metrics.state == ServerState::Leader && metrics.current_leader == Some(node.0);
    leads.then_some(metrics.vote.leader_id.term)
}

/// Commits the epoch, publishes it and returns. The caller drops the future when leadership is
/// lost.
async fn claim(
    core: &Core,
    proposals: &Proposals<'_>,
    term: u64,
    leadership: &watch::Sender<Leadership>,
) {
    let node = core.node_id();
    let actor = Actor {
        principal: format!("node:{node}"),
        source: String::new(),
        request_id: String::new(),
        method: None,
    };
    let claim = Envelope::new(actor, Command::ClaimEpoch(ClaimEpoch { term, node }));
    let backoff = ExponentialBuilder::new()
        .with_min_delay(CLAIM_BACKOFF_MIN)
        .with_max_delay(CLAIM_BACKOFF_MAX)
        .without_max_times();
    for delay in backoff.build() {
        match proposals.propose_leader_work(&claim, CLAIM_TIMEOUT).await {
            Ok(committed) => match committed.outcome {
                Outcome::EpochClaimed(epoch) => {
                    tracing::info!(term, epoch = epoch.0, "became leader");
                    leadership.send_replace(Leadership::Leader { term, epoch });
                    return;
                }
                outcome => tracing::warn!(term, ?outcome, "epoch claim was rejected"),
            },
            Err(error) => tracing::info!(term, %error, "could not claim an epoch yet"),
        }
        tokio::time::sleep(delay).await;
    }
}

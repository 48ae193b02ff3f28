//! Transfers leadership to a node that reaches devices or sinks that this leader doesn't.
//!
//! ```text
//!  a failing sink, or a formation without devices ──► the leader probes it, and fails
//!      ──► a follower's probe succeeds, three times in a row
//!      ──► that follower also reaches all that the leader does ──► transfer, with an audit entry
//! ```
//!
//! A destination that is down for everyone, or an offline fleet, yields no evidence. Each transfer strictly adds to what the
//! leader reaches, so none undoes another.

mod probe;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_cluster::{Handle, MembershipCommand};
use peat_gateway_observer::Peers;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{ReadError, Reader, query};
use tokio::time::{Instant, sleep};

pub(super) use probe::Prober;
use probe::{PROBE_TIMEOUT, Query, Target, device_addresses};

/// Interval between looks at the sinks and formations, and the shortest pause between probes.
const INTERVAL: Duration = Duration::from_secs(2);
/// The longest pause between probes that yield no evidence.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Number of consecutive rounds in which a follower must do better. Links lose packets.
const ROUNDS: u32 = 3;
/// Maximum number of targets per probe, of those that fail and of those that work.
const TARGETS_MAX: usize = 16;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs for as long as it is polled, which must be only while this node is the leader.
pub(super) async fn run(handle: Handle, prober: Prober, peers: Peers) {
    let mut known = Vec::new();
    let mut pause = INTERVAL;
    let mut next_probe = Instant::now();
    let mut rounds = BTreeMap::<NodeId, u32>::new();
    loop {
        sleep(INTERVAL).await;
        if handle.peer_addresses().len() < 2 {
            continue;
        }
        let peers = peers.clone();
        let Ok(Targets { failing, working }) =
            handle.query_local(move |view| targets(view, &peers)).await
        else {
            continue;
        };
        if failing.iter().any(|target| !known.contains(target)) {
            // A failure gets one interval to pass by itself.
            pause = INTERVAL;
            next_probe = Instant::now() + INTERVAL / 2;
        }
        known = failing;
        if known.is_empty() || Instant::now() < next_probe {
            continue;
        }
        let better = better_nodes(&handle, &prober, &known).await;
        rounds = better.iter().map(|node| (*node, rounds.get(node).unwrap_or(&0) + 1)).collect();
        for (node, _) in rounds.iter().filter(|(_, count)| **count >= ROUNDS) {
            if is_no_worse(&handle, &prober, *node, &working).await
                && transfer(&handle, &prober, *node).await
            {
                return;
            }
        }
        if rounds.values().all(|count| *count >= ROUNDS) {
            rounds.clear();
            pause = PAUSE_MAX.min(pause * 2);
            next_probe = Instant::now() + pause;
        }
    }
}

/// What this node delivers to and observes. Each list has the most recent first.
struct Targets {
    failing: Vec<Target>,
    working: Vec<Target>,
}

fn targets(view: &dyn Reader, peers: &Peers) -> Result<Targets, ReadError> {
    let mut failing = Vec::new();
    let mut working = Vec::new();
    for sink in query::all_sinks(view)?.into_iter().filter(|sink| sink.enabled) {
        let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
        let target = Target::Sink { org: sink.org_id.to_string(), id: sink.sink_id.to_string() };
        match cursor.trouble {
            Some(trouble) => failing.push((trouble.since, target)),
            None => working.push((cursor.updated_at, target)),
        }
    }
    for formation in query::active_formations(view)? {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let target = Target::Formation { org: org.to_string(), app: app.to_string() };
        if !peers.connected(org, app).is_empty() {
            working.push((u64::MAX, target));
        } else if let Some((last_seen, _)) = device_addresses(view, org, app)?.first() {
            failing.push((*last_seen, target));
        }
    }
    let newest = |mut targets: Vec<(u64, Target)>| {
        targets.sort_by_key(|(time, _)| std::cmp::Reverse(*time));
        targets.into_iter().take(TARGETS_MAX).map(|(_, target)| target).collect()
    };
    Ok(Targets { failing: newest(failing), working: newest(working) })
}

/// Returns the followers that reach more of the targets than this node, including all that it reaches.
async fn better_nodes(handle: &Handle, prober: &Prober, targets: &[Target]) -> Vec<NodeId> {
    let own = prober.probe(targets).await;
    if !own.contains(&false) {
        return Vec::new();
    }
    let others = handle
        .peer_addresses()
        .into_iter()
        .map(|(node, _)| node)
        .filter(|node| *node != handle.node_id());
    let compare = async |node| {
        ask(handle, node, targets)
            .await
            .is_some_and(|theirs| theirs != own && covers(&theirs, &own))
            .then_some(node)
    };
    join_all(others.map(compare)).await.into_iter().flatten().collect()
}

async fn is_no_worse(handle: &Handle, prober: &Prober, node: NodeId, working: &[Target]) -> bool {
    let (own, theirs) = tokio::join!(prober.probe(working), ask(handle, node, working));
    theirs.is_some_and(|theirs| covers(&theirs, &own))
}

fn covers(theirs: &[bool], own: &[bool]) -> bool {
    theirs.len() == own.len() && theirs.iter().zip(own).all(|(theirs, own)| theirs >= own)
}

/// Returns what another node reaches; `None` if it doesn't respond or shouldn't lead.
async fn ask(handle: &Handle, node: NodeId, targets: &[Target]) -> Option<Vec<bool>> {
    let query = serde_json::to_string(&Query { reaches: targets.to_vec() }).ok()?;
    serde_json::from_str(&handle.query_member(node, &query, 2 * PROBE_TIMEOUT).await?).ok()?
}

async fn transfer(handle: &Handle, prober: &Prober, node: NodeId) -> bool {
    tracing::warn!(%node, "another node reaches devices or sinks that this leader doesn't; transferring leadership");
    // This task is canceled as soon as the transfer succeeds.
    prober.record_transfer();
    let command = MembershipCommand::Transfer { to: Some(node) };
    let transferred =
        handle.change_members(command, handle.own_actor(), None, TRANSFER_TIMEOUT).await;
    transferred
        .inspect_err(|error| tracing::warn!(%node, %error, "could not transfer leadership"))
        .is_ok()
}

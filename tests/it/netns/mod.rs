//! Gateways in network namespaces: links are cut and nodes freeze, lose disks, join and leave, under client load.
//!
//! Most scenarios run clients against all nodes throughout. At the end they check that the history is
//! linearizable, that all nodes have the same state, and that writes still succeed (INV-1, INV-2, INV-10).

mod bootstrap;
mod full_disk;
mod growth;
mod idle_traffic;
mod install;
mod ip_families;
mod leadership;
mod partitions;
mod reachability;
mod restarts;
mod snapshots;
mod stale_leader;

use std::time::Duration;

use fastrand::Rng;
use serde_json::Value;

use crate::support::cluster::{Cluster, RELAXED_ELECTION_MS};
use crate::support::history::Totals;
use crate::support::net::{Network, scenario};
use crate::support::registers::Registers;
use crate::support::{POLL_INTERVAL, wait_for};

/// Timeout for the cluster to make progress again, sized for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Duration of a fault that must have no effect: several election timeouts.
const HOLD: Duration = Duration::from_millis(3 * RELAXED_ELECTION_MS.1);

/// Starts a node at each address of the network.
async fn start(network: &Network, change: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::prepare_in(network);
    change(&mut cluster);
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
}

/// A node's own view of its role, term and progress.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NodeStatus {
    role: String,
    term: u64,
    applied: u64,
    id: String,
    leader: Option<String>,
}

/// Returns a node's own status. Nodes are numbered from 1.
async fn status_of(cluster: &Cluster, node: usize) -> Result<NodeStatus, String> {
    let url = cluster.nodes[node - 1].url();
    let seen = cluster.api(node - 1).get_json("/cluster").await?;
    let nodes = seen["nodes"].as_array().ok_or("no nodes")?;
    let row = nodes.iter().find(|row| row["address"] == url).ok_or("it isn't a member")?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(NodeStatus {
        role: text(&row["role"]),
        term: row["term"].as_u64().ok_or("no term")?,
        applied: row["applied_index"].as_u64().ok_or("no index")?,
        id: text(&row["node_id"]),
        leader: seen["leader"].as_str().map(str::to_owned),
    })
}

/// Waits for a leader that all of these nodes follow; returns its number and term.
async fn leader_of(cluster: &Cluster, nodes: &[usize]) -> (usize, u64) {
    wait_for(&format!("a leader of {nodes:?}"), TIMEOUT, || async {
        let mut seen = Vec::new();
        for node in nodes {
            seen.push((*node, status_of(cluster, *node).await?));
        }
        let leads = seen.iter().find(|(_, status)| status.role == "leader");
        let agreed = leads.filter(|(_, leader)| {
            seen.iter().all(|(_, status)| {
                status.leader.as_ref() == Some(&leader.id) && status.term == leader.term
            })
        });
        agreed.map(|(node, status)| (*node, status.term)).ok_or_else(|| format!("{seen:?}"))
    })
    .await
}

/// Repeats a check for the duration of [`HOLD`].
async fn hold<F: Future<Output = ()>>(mut check: impl FnMut() -> F) {
    let start = std::time::Instant::now();
    while start.elapsed() < HOLD {
        check().await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The final checks of every scenario: progress, linearizability and identical state.
async fn finish(cluster: &Cluster, registers: Registers) -> Totals {
    registers.progress(50, TIMEOUT).await;
    let totals = registers.finish().await;
    cluster.wait_equal().await;
    totals
}

/// Returns the number of a random node other than `node`.
fn other(network: &Network, node: usize, rng: &mut Rng) -> usize {
    let step = rng.usize(1..network.nodes());
    1 + (node - 1 + step) % network.nodes()
}

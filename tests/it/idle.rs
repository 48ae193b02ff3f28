//! In an idle cluster, Raft wakes up only for the leader's heartbeats, and still notices when they stop.

use std::time::{Duration, Instant};

use crate::support::api::Api;
use crate::support::cluster::{Cluster, NodeProcess};
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Ticks must be at least this far apart on average. Heartbeats are 100 ms apart.
const TICK_INTERVAL_MIN: Duration = Duration::from_millis(80);
/// Number of the leader's ticks over which the rates are compared.
const LEADER_TICKS: usize = 10;

fn ticks(node: &NodeProcess) -> usize {
    std::fs::read_to_string(&node.log).unwrap_or_default().matches("received tick-").count()
}

/// Succeeds if the followers don't tick, and the leader ticks only for its heartbeats.
async fn check_ticks(cluster: &Cluster) -> Result<usize, String> {
    let leader = cluster.leader().await;
    let started = Instant::now();
    let before: Vec<usize> = cluster.nodes.iter().map(ticks).collect();
    let since = |node: usize| ticks(&cluster.nodes[node]) - before[node];
    // Ends after ticks of any node, because leadership may move in the meantime.
    let counts = wait_for("ticks", TIMEOUT, || async {
        let counts: Vec<usize> = (0..before.len()).map(since).collect();
        if counts.iter().sum::<usize>() >= LEADER_TICKS { Ok(counts) } else { Err(counts) }
    })
    .await;
    let allowed = started.elapsed().div_duration_f64(TICK_INTERVAL_MIN);
    if counts[leader] == counts.iter().sum::<usize>() && counts[leader] as f64 <= allowed {
        return Ok(leader);
    }
    Err(format!("{counts:?} ticks of {allowed:.0}, with the leader at {leader}"))
}

#[test]
fn only_heartbeats_wake_raft_and_a_silent_leader_is_replaced() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_LOG", "info,openraft=error,openraft::core::raft_core=debug");
        cluster.start_all();
        cluster.wait_ready().await;
        let leader = wait_for("only heartbeat ticks", TIMEOUT, || check_ticks(&cluster)).await;

        // A frozen leader keeps its connections open, so only a timer can start an election.
        cluster.nodes[leader].freeze();
        let others = cluster.nodes.iter().enumerate().filter(|(node, _)| *node != leader);
        let others = Api::new(others.map(|(_, node)| node.url()).collect());
        let frozen = cluster.nodes[leader].url();
        wait_for("another leader", TIMEOUT, || async {
            let status = others.get_json("/cluster").await?;
            let mut nodes = status["nodes"].as_array().into_iter().flatten();
            let has_successor =
                nodes.any(|node| node["role"] == "leader" && node["address"] != frozen);
            if has_successor { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    });
}

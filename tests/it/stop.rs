//! Graceful shutdown: no client request fails behind a load balancer that follows `/readyz` (INV-11).

use std::time::Duration;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::proxy::{PROBE_INTERVAL, Proxy};
use crate::support::runbook::run_page_in;
use crate::support::steady::SteadyLoad;
use crate::support::{self, wait_for};

/// Number of writers behind the proxy, and also of readers.
const CLIENTS: usize = 24;

/// Starts three nodes and a proxy in front of them.
async fn cluster_behind_proxy() -> (Cluster, Proxy) {
    let mut cluster = Cluster::prepare(3);
    // Many times the proxy's probe interval, so that a busy machine doesn't matter.
    cluster.set("PEAT_DRAIN_LEAD_MS", &(PROBE_INTERVAL * 10).as_millis().to_string());
    cluster.start_all();
    cluster.wait_ready().await;
    let ports: Vec<_> = cluster.nodes.iter().map(|node| node.http_port).collect();
    let proxy = Proxy::start(&ports).await;
    let api = Api::new(vec![proxy.url.clone()]);
    wait_for("the proxy", Duration::from_secs(10), || api.get_json("/cluster")).await;
    (cluster, proxy)
}

/// Stops a node with SIGTERM, without blocking this process's clients, and restarts it.
async fn restart(cluster: &mut Cluster, position: usize) {
    cluster.nodes[position].terminate();
    let ended = cluster.nodes[position].wait_exit(Duration::from_secs(60)).await;
    assert!(ended.success(), "{ended}: {}", cluster.nodes[position].log_tail());
    cluster.nodes[position].start();
    let api = cluster.api(position);
    wait_for("the node to be ready again", Duration::from_secs(60), || async {
        let response = api.get("/readyz").await?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[test]
fn stopping_the_leader_and_a_follower_fails_no_request_and_loses_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let (mut cluster, proxy) = cluster_behind_proxy().await;
        let steady = SteadyLoad::start(std::slice::from_ref(&proxy.url), CLIENTS).await;
        for round in 0..2 {
            for leads in [true, false] {
                let leader = cluster.leader().await;
                let stopped = if leads { leader } else { (leader + 1) % 3 };
                let what = if leads { "the leader" } else { "a follower" };
                steady.wait_progress(100).await;
                steady.reset_gap();
                restart(&mut cluster, stopped).await;
                println!(
                    "round {round}: {what} was stopped, longest gap {:?}",
                    steady.longest_gap()
                );
                steady.wait_progress(100).await;
                steady.check(what);
            }
        }
        steady.finish(&cluster.any()).await;
        cluster.wait_equal().await;
    });
}

#[test]
fn two_rolling_restarts_of_all_nodes_fail_no_request_and_lose_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let (mut cluster, proxy) = cluster_behind_proxy().await;
        let steady = SteadyLoad::start(std::slice::from_ref(&proxy.url), CLIENTS).await;
        for round in 0..2 {
            for position in 0..3 {
                steady.wait_progress(50).await;
                steady.reset_gap();
                restart(&mut cluster, position).await;
                println!(
                    "round {round}: node {} was restarted, longest gap {:?}",
                    position + 1,
                    steady.longest_gap()
                );
                steady.check("a rolling restart");
            }
        }
        steady.finish(&cluster.any()).await;
        cluster.wait_equal().await;
    });
}

#[test]
fn draining_node_is_not_ready_keeps_serving_and_asks_connections_to_close() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_DRAIN_LEAD_MS", "20000");
        cluster.start_all();
        cluster.wait_ready().await;
        let leader = cluster.leader().await;
        let api = cluster.api(leader);
        api.read("/orgs").await;
        let before = api.get("/readyz").await.expect("a response");
        assert_eq!((before.status, before.header("connection")), (200, None));
        cluster.nodes[leader].terminate();
        wait_for("the node not to be ready", Duration::from_secs(15), || async {
            let response = api.get("/readyz").await?;
            if response.status == 503 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
        let created = api
            .create("/orgs", &serde_json::json!({ "org_id": "late", "display_name": "late" }))
            .await;
        assert_eq!(created["org_id"], "late");
        api.read("/orgs/late").await;
        let health = api.get("/health").await.expect("a response");
        assert_eq!((health.status, health.header("connection")), (200, Some("close")));
        // A second signal skips the rest of the wait.
        cluster.nodes[leader].terminate();
        cluster.nodes[leader].wait_exit(Duration::from_secs(15)).await;
    });
}

#[test]
fn page_on_stopping_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    // On a busy machine, the drain must outlast the time from the signal to the page's last request to the node.
    run_page_in("stop.md", directory.path(), &[("PEAT_DRAIN_LEAD_MS", "5000")]);
}

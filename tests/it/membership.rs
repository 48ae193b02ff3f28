//! Growing, shrinking and repairing a cluster of real processes, and the pages that document it.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::cli;
use crate::support::cluster::{Cluster, command};
use crate::support::load::Load;
use crate::support::response_dropper::ResponseDropper;
use crate::support::runbook::run_page_in;
use crate::support::{self, ports, wait_for};

/// Timeout for a membership change, sized for a busy machine.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until a responding node reports a leader and exactly `count` members, all reachable voters.
async fn wait_voters(api: &support::api::Api, count: usize) -> Value {
    wait_for(&format!("{count} voters"), CHANGE_TIMEOUT, || async {
        let cluster = api.get_json("/cluster").await?;
        let nodes = cluster["nodes"].as_array().cloned().unwrap_or_default();
        let well = nodes.iter().filter(|node| node["voter"] == true && node["reachable"] == true);
        let is_settled = well.count() == count
            && nodes.len() == count
            && cluster["joint"] == false
            && cluster["leader"].is_string();
        if is_settled { Ok(cluster) } else { Err(cluster.to_string()) }
    })
    .await
}

fn id_of(cluster: &Value, url: &str) -> String {
    let nodes = cluster["nodes"].as_array().expect("nodes");
    let node = nodes.iter().find(|node| node["address"] == url);
    node.and_then(|node| node["node_id"].as_str()).expect("the node is a member").to_owned()
}

#[test]
fn three_grow_to_five_and_shrink_again_under_load_and_nothing_acknowledged_is_lost() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(5);
        cluster.set("PEAT_PROMOTE_AFTER_MS", "1000");
        let peers: Vec<_> =
            cluster.nodes.iter().map(|node| format!("127.0.0.1:{}", node.peer_port)).collect();
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            node.unset("PEAT_INITIAL_PEERS");
            if index < 3 {
                node.set("PEAT_INITIAL_PEERS", &peers[..3].join(","));
                node.start();
            } else {
                node.set("PEAT_JOIN", &peers[..3].join(","));
            }
        }
        let survivor = cluster.api(0);
        wait_voters(&survivor, 3).await;
        let load = Load::start(&survivor, 4).await;
        for (node, voters) in cluster.nodes[3..].iter_mut().zip([4, 5]) {
            node.start();
            wait_voters(&survivor, voters).await;
        }
        let five = wait_voters(&survivor, 5).await;
        for (left, index) in [(4, 1), (3, 2)] {
            let node = id_of(&five, &cluster.nodes[index].url());
            survivor.remove_member(&node).await;
            let status = cluster.nodes[index].wait_exit(CHANGE_TIMEOUT).await;
            assert_eq!(status.code(), Some(0), "{}", cluster.nodes[index].log_tail());
            wait_voters(&survivor, left).await;
            cluster.nodes[index].start();
            let again = cluster.nodes[index].wait_exit(CHANGE_TIMEOUT).await;
            assert_eq!(again.code(), Some(78), "{}", cluster.nodes[index].log_tail());
        }
        let before = load.acknowledged();
        wait_for("writes to continue", CHANGE_TIMEOUT, || async {
            if load.acknowledged() > before { Ok(()) } else { Err(before) }
        })
        .await;
        for index in [0, 3, 4] {
            load.check(&cluster.api(index)).await;
        }
        println!("{} writes acknowledged", load.stop().await);
    });
}

#[test]
fn restored_cluster_of_one_grows_by_joins_and_every_new_node_has_everything() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("a.snapshot");
        let data = folder.path().join("restored");
        {
            let cluster = Cluster::start(1).await;
            let load = Load::start(&cluster.any(), 4).await;
            wait_for("some writes", CHANGE_TIMEOUT, || async {
                if load.acknowledged() > 50 { Ok(()) } else { Err("not yet") }
            })
            .await;
            let url = cluster.nodes[0].url();
            let saved = cli::run(&["snapshot", "save", cli::text(&file), "--url", &url]);
            assert_eq!(saved.code, 0, "{saved:?}");
            load.stop().await;
        }
        let created =
            cli::run(&["snapshot", "restore", cli::text(&file), "--data-dir", cli::text(&data)]);
        assert_eq!(created.code, 0, "{created:?}");

        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_PROMOTE_AFTER_MS", "1000");
        let first = format!("127.0.0.1:{}", cluster.nodes[0].peer_port);
        cluster.nodes[0].set_data_dir(data);
        for node in &mut cluster.nodes {
            node.unset("PEAT_INITIAL_PEERS");
        }
        cluster.nodes[0].start();
        let restored = cluster.api(0);
        let before = restored.read("/orgs").await;
        for index in [1, 2] {
            cluster.nodes[index].set("PEAT_JOIN", &first);
            cluster.nodes[index].start();
            wait_voters(&restored, index + 1).await;
        }
        cluster.wait_equal().await;
        // The new nodes form a quorum without the restored node.
        cluster.nodes[0].kill();
        let joined = support::api::Api::new(vec![cluster.nodes[1].url(), cluster.nodes[2].url()]);
        assert_eq!(joined.read("/orgs").await, before);
        joined.create("/orgs", &json!({ "org_id": "after", "display_name": "After" })).await;
    });
}

#[test]
fn membership_change_with_a_stale_etag_gets_412_and_changes_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(3).await;
        let any = cluster.api(0);
        let before = wait_voters(&any, 3).await;
        let tag = any.get("/cluster").await.expect("a response").header("etag").map(str::to_owned);
        assert_eq!(tag, Some(format!("\"{}\"", before["membership"])));
        let node = id_of(&before, &cluster.nodes[2].url());
        let path = format!("/cluster/members/{node}");
        let stale = [("if-match", "\"1\"")];
        let response = any.send(Method::DELETE, &path, None, &stale).await.expect("a response");
        assert_eq!(
            (response.status, &response.json()["code"]),
            (412, &json!("precondition_failed"))
        );
        assert_eq!(wait_voters(&any, 3).await["membership"], before["membership"]);
        let forced = json!({ "force": true });
        let response =
            any.send(Method::DELETE, &path, Some(&forced), &[]).await.expect("a response");
        assert_eq!((response.status, &response.json()["code"]), (400, &json!("invalid_reason")));
    });
}

#[test]
fn getting_started_page_runs_as_written() {
    run_page("../getting-started.md");
}

#[test]
fn page_on_bootstrapping_a_cluster_runs_as_written() {
    run_page("../reference/by-hand/bootstrap.md");
}

#[test]
fn page_on_adding_replacing_and_removing_nodes_runs_as_written() {
    run_page("../reference/by-hand/members.md");
}

/// Runs the commands in a page's console blocks with prompt promotions.
fn run_page(page: &str) {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in(page, directory.path(), &[("PEAT_PROMOTE_AFTER_MS", "1000")]);
}

/// A loop around `cluster promote` hung after a leader change, because the promotion whose response was lost had
/// removed the member that every later attempt named.
#[test]
fn promote_waits_for_the_node_to_join_and_succeeds_after_a_lost_response() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(4);
        cluster.relax_timeouts();
        let peers = Vec::from_iter(cluster.nodes.iter().take(3).map(|node| node.peer_address()));
        cluster.set("PEAT_INITIAL_PEERS", &peers.join(","));
        cluster.nodes.iter_mut().take(3).for_each(|node| node.start());
        wait_voters(&cluster.api(0), 3).await;
        let port = ports::free();
        let proxy = ResponseDropper::start(port, cluster.nodes[0].http_port, b"/promote").await;
        let promote = move |options: &'static str| {
            tokio::task::spawn_blocking(move || {
                let line =
                    format!("cluster promote node-4 --url http://127.0.0.1:{port} {options}");
                cli::run(&Vec::from_iter(line.split(' ')))
            })
        };
        let absent = promote("--wait 0").await.unwrap().failed(1);
        assert!(absent.contains("timed out") && absent.contains("node-4"), "{absent}");

        let waiting = promote("--replaces nobody --wait 1m");
        let new = &mut cluster.nodes[3];
        new.unset("PEAT_INITIAL_PEERS");
        new.set("PEAT_JOIN", &peers[0]);
        new.set("PEAT_JOIN_LEARNER_ONLY", "true");
        new.start();
        assert!(waiting.await.unwrap().failed(3).contains("nobody"));

        // Once the learner has caught up, the first attempt takes effect.
        cluster.wait_equal().await;
        proxy.arm();
        let promoted = promote("--replaces node-3 --wait 1m -o json").await.unwrap().json();
        assert_eq!(proxy.dropped(), 1);
        let status = wait_voters(&cluster.api(0), 3).await;
        assert_eq!(status["removed"][0]["name"], "node-3");
        let mut nodes = status["nodes"].as_array().unwrap().iter();
        assert!(
            nodes.any(|node| node["node_id"] == promoted["node_id"] && node["name"] == "node-4")
        );
    });
}

#[test]
fn cluster_commands_accept_node_names_and_exit_with_specific_codes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(3).await;
        wait_voters(&cluster.any(), 3).await;
        let url = cluster.nodes[0].url();
        let run = |arguments: &[&str]| {
            let output = command()
                .args(["cluster"])
                .args(arguments)
                .args(["--url", &url, "--token", support::cluster::ADMIN_TOKEN])
                .output()
                .expect("the command runs");
            let text = [output.stdout, output.stderr].concat();
            (output.status.code(), String::from_utf8_lossy(&text).into_owned())
        };
        let (code, text) = run(&["status"]);
        assert_eq!(code, Some(0), "{text}");
        for heading in ["membership", "joint", "LAG", "VOTER", "CONTACT MS", "node-3"] {
            assert!(text.contains(heading), "{heading} in {text}");
        }
        assert_eq!(run(&["remove", "nobody"]).0, Some(3));
        assert_eq!(run(&["remove", "node-3", "--expect", "1"]).0, Some(4));
        assert_eq!(run(&["remove", "node-3", "--force"]).0, Some(2));
        assert_eq!(run(&["init"]).0, Some(4));
        let (code, text) = run(&["transfer", "--to", "node-2"]);
        assert_eq!(code, Some(0), "{text}");
        assert_eq!(cluster.leader().await, 1);
    });
}

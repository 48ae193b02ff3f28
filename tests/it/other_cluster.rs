//! No accidental second cluster: evidence from listed peers, from callers and from backups.

use std::fs;
use std::path::Path;

use reqwest::Method;
use serde_json::json;

use crate::support::cli::{self, CommandOutput, text};
use crate::support::cluster::Cluster;
use crate::support::site::{TIMEOUT, run};
use crate::support::wait_for;

const PROBLEM: &str = "other_cluster";
/// The name of a scheduled backup of the cluster `0123abcd`.
const FOREIGN_BACKUP: &str = "peat-0123abcd-00000000000000000007-00000000000000a1.snapshot";

fn prepare(nodes: usize) -> Cluster {
    let mut cluster = Cluster::prepare(nodes);
    cluster.relax_timeouts();
    cluster.set("PEAT_PROMOTE_AFTER_MS", "200");
    cluster
}

fn command(cluster: &Cluster, node: usize, line: &str) -> CommandOutput {
    let url = cluster.nodes[node].url();
    cli::run(&line.split(' ').chain(["--url", &url]).collect::<Vec<_>>())
}

/// Kills a node, and deletes its data directory.
fn lose_disk(cluster: &mut Cluster, node: usize) {
    cluster.nodes[node].kill();
    fs::remove_dir_all(&cluster.nodes[node].data).expect("a data directory");
}

async fn create_org(cluster: &Cluster, node: usize, org: &str) {
    cluster.api(node).create("/orgs", &json!({"org_id": org, "display_name": org})).await;
}

/// Returns the first eight digits of the ID of a node's cluster.
async fn short_id(cluster: &Cluster, node: usize) -> String {
    let status = cluster.api(node).read("/cluster").await;
    status["cluster_id"].as_str().expect("an ID").chars().take(8).collect()
}

/// Waits until a response has all of the texts.
async fn wait_shows(cluster: &Cluster, node: usize, path: &str, texts: &[&str]) {
    wait_for(&format!("{texts:?} in {path}"), TIMEOUT, || async {
        let body = cluster.api(node).get(path).await?.body;
        if texts.iter().all(|text| body.contains(text)) { Ok(()) } else { Err(body) }
    })
    .await;
}

async fn wait_ready(cluster: &Cluster, node: usize) {
    wait_for("a ready node", TIMEOUT, || async {
        let response = cluster.api(node).get("/readyz").await?;
        if response.status == 200 { Ok(()) } else { Err(response.body) }
    })
    .await;
}

async fn wait_no_problem(cluster: &Cluster, node: usize) {
    wait_ready(cluster, node).await;
    wait_for("the problem to clear", TIMEOUT, || async {
        let body = cluster.api(node).get("/health").await?.body;
        if body.contains(PROBLEM) { Err(body) } else { Ok(()) }
    })
    .await;
}

/// Waits until an empty node is unready because of `evidence`, and checks that it rejects writes.
async fn wait_blocked(cluster: &Cluster, node: usize, evidence: &str) {
    wait_shows(cluster, node, "/readyz", &["not_ready", evidence, "--ignore-cluster"]).await;
    let org = json!({"org_id": "stray", "display_name": "Stray"});
    let write = cluster.api(node).send(Method::POST, "/orgs", Some(&org), &[]).await;
    let write = write.expect("a response");
    assert_eq!(write.status, 503, "{write:?}");
}

fn times_logged(cluster: &Cluster, node: usize, message: &str) -> usize {
    fs::read_to_string(&cluster.nodes[node].log).expect("a log").matches(message).count()
}

fn put_foreign_backup(directory: &Path) {
    fs::create_dir_all(directory).expect("a directory");
    fs::write(directory.join(FOREIGN_BACKUP), "").expect("a file");
}

#[test]
fn nodes_that_ran_alone_report_each_other_and_keep_serving() {
    run(async || {
        let mut cluster = prepare(3);
        let peers: Vec<_> = cluster.nodes.iter().map(|node| node.peer_address()).collect();
        cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_INITIAL_PEERS"));
        cluster.start_all();
        let mut ids = Vec::new();
        for node in 0..3 {
            wait_no_problem(&cluster, node).await;
            ids.push(short_id(&cluster, node).await);
            cluster.nodes[node].kill();
        }
        cluster.set("PEAT_INITIAL_PEERS", &peers.join(","));
        cluster.start_all();
        for node in 0..3 {
            let other = (node + 1) % 3;
            let evidence = format!("the peer {} belongs to cluster {}", peers[other], ids[other]);
            wait_shows(&cluster, node, "/health", &["degraded", PROBLEM, &evidence]).await;
            wait_shows(&cluster, node, "/problems", &[PROBLEM, "never merged"]).await;
            wait_ready(&cluster, node).await;
            create_org(&cluster, node, "acme").await;
            assert_eq!(short_id(&cluster, node).await, ids[node]);
        }

        for node in 1..3 {
            lose_disk(&mut cluster, node);
            cluster.nodes[node].unset("PEAT_INITIAL_PEERS");
            cluster.nodes[node].set("PEAT_JOIN", &peers[0]);
        }
        cluster.start_all();
        for node in 0..3 {
            wait_no_problem(&cluster, node).await;
            assert_eq!(short_id(&cluster, node).await, ids[0]);
        }
    });
}

#[test]
fn a_first_node_that_lost_its_disk_stays_unready_until_it_rejoins() {
    const CREATED: &str = "bootstrapped a single-node cluster";
    run(async || {
        let mut cluster = prepare(3);
        let first = cluster.nodes[0].peer_address();
        cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_INITIAL_PEERS"));
        cluster.nodes[1..].iter_mut().for_each(|node| node.set("PEAT_JOIN", &first));
        cluster.start_all();
        wait_for("three voters", TIMEOUT, || async {
            let status = cluster.api(0).get_json("/cluster").await?;
            let nodes = status["nodes"].as_array().into_iter().flatten();
            let voters = nodes.filter(|node| node["voter"] == true).count();
            if voters == 3 && status["joint"] == false { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
        create_org(&cluster, 0, "acme").await;
        cluster.wait_equal().await;
        let id = short_id(&cluster, 0).await;
        let calls = format!("members of cluster {id} call this node");

        // The others boot later, so the node has already created a cluster.
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        lose_disk(&mut cluster, 0);
        cluster.nodes[0].start();
        wait_ready(&cluster, 0).await;
        cluster.start_all();
        wait_blocked(&cluster, 0, &calls).await;
        wait_shows(&cluster, 1, "/health", &[PROBLEM, &first]).await;
        cluster.api(1).read("/orgs/acme").await;
        assert_eq!(times_logged(&cluster, 0, CREATED), 2);

        // The others are running, so it creates none.
        lose_disk(&mut cluster, 0);
        cluster.nodes[0].start();
        wait_blocked(&cluster, 0, &calls).await;
        wait_shows(&cluster, 0, "/health", &[PROBLEM, "cluster join"]).await;
        let init = command(&cluster, 0, "cluster init");
        assert!(init.code != 0 && init.stderr.contains(&calls), "{init:?}");
        let join = format!("cluster join {}", cluster.nodes[1].peer_address());
        command(&cluster, 0, &join).failed(0);
        wait_no_problem(&cluster, 0).await;
        cluster.api(0).read("/orgs/acme").await;
        assert_eq!(times_logged(&cluster, 0, CREATED), 2);
    });
}

/// Saves a backup, and returns its name.
fn back_up(cluster: &Cluster) -> String {
    let nodes = command(cluster, 0, "cluster backups --now -o json").json();
    nodes[0]["backups"]["snapshots"][0]["name"].as_str().expect("a name").to_owned()
}

#[test]
fn consent_covers_only_the_cluster_that_it_names() {
    run(async || {
        let mut cluster = prepare(1);
        let backups = cluster.directory().join("backups");
        cluster.set("PEAT_BACKUP_DIR", text(&backups));
        cluster.start_all();
        create_org(&cluster, 0, "acme").await;
        let lost = short_id(&cluster, 0).await;
        back_up(&cluster);

        lose_disk(&mut cluster, 0);
        cluster.start_all();
        wait_blocked(&cluster, 0, &format!("has backups of cluster {lost}")).await;
        for attempt in ["cluster init", "cluster init --ignore-cluster 0123abcd"] {
            let rejected = command(&cluster, 0, attempt);
            assert!(rejected.code != 0 && rejected.stderr.contains(&lost), "{rejected:?}");
        }
        let consent = format!("cluster init --ignore-cluster {lost}");
        command(&cluster, 0, &consent).failed(0);
        wait_no_problem(&cluster, 0).await;
        create_org(&cluster, 0, "acme").await;
        let second = short_id(&cluster, 0).await;
        back_up(&cluster);

        // The consent outlasts a restart. A further cluster is a problem, but doesn't stop a node with data.
        cluster.nodes[0].kill();
        put_foreign_backup(&backups);
        cluster.start_all();
        wait_shows(&cluster, 0, "/health", &[PROBLEM, "--ignore-cluster 0123abcd`"]).await;
        wait_ready(&cluster, 0).await;
        create_org(&cluster, 0, "other").await;
        fs::remove_file(backups.join(FOREIGN_BACKUP)).expect("a file");
        wait_no_problem(&cluster, 0).await;

        // Repeating the command, as a provisioning script would, doesn't hide the next loss.
        lose_disk(&mut cluster, 0);
        cluster.start_all();
        wait_blocked(&cluster, 0, &format!("has backups of cluster {second}")).await;
        command(&cluster, 0, &consent).failed(0);
        wait_blocked(&cluster, 0, &format!("--ignore-cluster {second}`")).await;
    });
}

#[test]
fn the_predecessors_of_a_restored_cluster_are_no_evidence() {
    run(async || {
        let mut cluster = prepare(1);
        let backups = cluster.directory().join("backups");
        cluster.set("PEAT_BACKUP_DIR", text(&backups));
        cluster.start_all();
        create_org(&cluster, 0, "acme").await;
        for _ in 0..2 {
            wait_ready(&cluster, 0).await;
            let backup = backups.join(back_up(&cluster));
            lose_disk(&mut cluster, 0);
            let data = text(&cluster.nodes[0].data);
            cli::run(&["snapshot", "restore", text(&backup), "--data-dir", data]).failed(0);
            cluster.start_all();
            wait_ready(&cluster, 0).await;
            command(&cluster, 0, "cluster release --force").failed(0);
        }
        // Its problem shows that the destination was listed, and names no other cluster.
        put_foreign_backup(&backups);
        wait_shows(&cluster, 0, "/health", &[PROBLEM, "--ignore-cluster 0123abcd`"]).await;
    });
}

#[test]
fn any_initial_member_prevents_the_bootstrap_and_one_consent_is_enough() {
    run(async || {
        let mut cluster = prepare(3);
        let backups = cluster.directory().join("backups");
        put_foreign_backup(&backups);
        cluster.nodes.sort_by_key(|node| node.peer_address());
        // The node with the lowest address initiates the bootstrap, and has no evidence itself.
        cluster.nodes[1..].iter_mut().for_each(|node| node.set("PEAT_BACKUP_DIR", text(&backups)));
        cluster.start_all();
        for node in 0..3 {
            wait_shows(&cluster, node, "/readyz", &["not_ready", "backups of cluster 0123abcd"])
                .await;
        }
        command(&cluster, 2, "cluster init --ignore-cluster 0123abcd").failed(0);
        for node in 0..3 {
            wait_no_problem(&cluster, node).await;
        }
    });
}

#[cfg(feature = "s3")]
fn use_bucket(cluster: &mut Cluster, endpoint: &str) {
    cluster.set("PEAT_BACKUP_DIR", &format!("s3://lake/peat?endpoint={endpoint}"));
    cluster.set("AWS_ACCESS_KEY_ID", "peat");
    cluster.set("AWS_SECRET_ACCESS_KEY", "secret");
    cluster.set("AWS_EC2_METADATA_DISABLED", "true");
}

#[cfg(feature = "s3")]
#[test]
fn backups_in_a_bucket_are_evidence() {
    run(async || {
        let Some(store) = crate::support::object_store::ObjectStore::start().await else { return };
        let object = format!("/peat/{FOREIGN_BACKUP}.enc");
        store.request(&object, &["-XPUT"]).expect("a backup");
        let mut cluster = prepare(1);
        use_bucket(&mut cluster, &store.url);
        cluster.start_all();
        wait_blocked(&cluster, 0, "has backups of cluster 0123abcd").await;
        store.request(&object, &["-XDELETE"]).expect("a backup");
        wait_no_problem(&cluster, 0).await;
    });
}

#[cfg(feature = "s3")]
#[test]
fn only_a_new_node_waits_for_a_destination_that_does_not_respond() {
    const WAITING: &str = "waiting for a listing of PEAT_BACKUP_DIR";
    run(async || {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let mut cluster = prepare(1);
        use_bucket(&mut cluster, &format!("http://{}", silent.local_addr().expect("an address")));
        cluster.start_all();
        wait_shows(&cluster, 0, "/readyz", &[WAITING]).await;
        wait_ready(&cluster, 0).await;
        let before = times_logged(&cluster, 0, WAITING);
        cluster.nodes[0].kill();
        cluster.start_all();
        wait_ready(&cluster, 0).await;
        assert_eq!(times_logged(&cluster, 0, WAITING), before);
    });
}

//! Bootstrapping under faults produces at most one cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use reqwest::Method;
use serde_json::json;

use super::{TIMEOUT, finish, hold, scenario, start, status_of};
use crate::support::cluster::Cluster;
use crate::support::net::Network;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;
use crate::support::wait_for;

/// Returns the cluster IDs that the running nodes report.
async fn clusters(cluster: &Cluster) -> BTreeSet<String> {
    let mut ids = BTreeSet::new();
    for node in 0..cluster.nodes.len() {
        if let Ok(seen) = cluster.api(node).get_json("/cluster").await
            && seen["leader"].is_string()
            && let Some(id) = seen["cluster_id"].as_str()
        {
            ids.insert(id.to_owned());
        }
    }
    ids
}

/// Starts nodes on a partitioned network. No partition may form a cluster, and all nodes form one after healing.
async fn one_cluster_after_healing(network: &Network, mut cluster: Cluster, rng: &mut Rng) {
    cluster.start_all();
    hold(|| async {
        assert_eq!(clusters(&cluster).await, BTreeSet::new(), "a partition formed a cluster");
    })
    .await;
    network.heal();
    cluster.wait_ready().await;
    assert_eq!(clusters(&cluster).await.len(), 1);
    let registers = Registers::start(&cluster, rng).await;
    finish(&cluster, registers).await;
}

#[test]
fn nodes_partitioned_at_first_start_form_one_cluster_after_healing() {
    let test = "nodes_partitioned_at_first_start_form_one_cluster_after_healing";
    scenario(&format!("{}::{test}", module_path!()), 4, |network| async move {
        let mut rng = seeded_rng(test);
        let cluster = Cluster::prepare_in(&network);
        network.partition(&[1, 2], &[3, 4]);
        one_cluster_after_healing(&network, cluster, &mut rng).await;
    });
}

#[test]
fn initial_members_with_different_peer_lists_form_at_most_one_cluster() {
    let test = "initial_members_with_different_peer_lists_form_at_most_one_cluster";
    scenario(&format!("{}::{test}", module_path!()), 5, |network| async move {
        let mut cluster = Cluster::prepare_in(&network);
        let lists: [&[usize]; 5] = [&[1, 2, 3], &[1, 2, 3], &[3, 4, 5], &[3, 4, 5], &[3, 4, 5]];
        let addresses: Vec<_> = cluster.nodes.iter().map(|node| node.peer_address()).collect();
        for (node, list) in cluster.nodes.iter_mut().zip(lists) {
            let list: Vec<_> = list.iter().map(|other| addresses[other - 1].clone()).collect();
            node.set("PEAT_INITIAL_PEERS", &list.join(","));
        }
        cluster.start_all();
        let mut clusters_max = 0;
        let end = std::time::Instant::now() + Duration::from_secs(8);
        while std::time::Instant::now() < end {
            let ids = clusters(&cluster).await;
            assert!(ids.len() <= 1, "two clusters: {ids:?}");
            clusters_max = clusters_max.max(ids.len());
            tokio::time::sleep(crate::support::POLL_INTERVAL).await;
        }
        println!("clusters formed: {clusters_max}");
    });
}

/// Configures the nodes to use discovery instead of a peer list, and to expect `count` initial members.
fn expect(cluster: &mut Cluster, count: usize) {
    let all: Vec<_> = cluster.nodes.iter().map(|node| node.peer_address()).collect();
    for node in &mut cluster.nodes {
        node.unset("PEAT_INITIAL_PEERS");
        node.set("PEAT_DISCOVER", &all.join(","));
        node.set("PEAT_EXPECT", &count.to_string());
    }
}

#[test]
fn no_cluster_forms_until_all_expected_nodes_respond() {
    let test = "no_cluster_forms_until_all_expected_nodes_respond";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let mut cluster = Cluster::prepare_in(&network);
        expect(&mut cluster, 3);
        // One node is connected in only one direction, which counts as unreachable.
        let isolated = rng.usize(1..4);
        let others = (1..=3).filter(|node| *node != isolated);
        network.cut(&others.map(|node| (node, isolated)).collect::<Vec<_>>());
        one_cluster_after_healing(&network, cluster, &mut rng).await;
    });
}

#[test]
fn more_new_nodes_than_expected_form_no_cluster() {
    let test = "more_new_nodes_than_expected_form_no_cluster";
    scenario(&format!("{}::{test}", module_path!()), 4, |network| async move {
        let mut cluster = Cluster::prepare_in(&network);
        expect(&mut cluster, 2);
        // Each half has the expected number of nodes, and can't see that there are more.
        network.partition(&[1, 2], &[3, 4]);
        cluster.start_all();
        hold(|| async {
            assert_eq!(clusters(&cluster).await, BTreeSet::new(), "a half formed a cluster");
        })
        .await;
        network.heal();
        hold(|| async {
            assert_eq!(clusters(&cluster).await, BTreeSet::new(), "four formed a cluster of two");
        })
        .await;
        wait_for("a node to exit because there are too many", TIMEOUT, || {
            let ended = cluster.nodes.iter_mut().any(|node| node.has_exited());
            std::future::ready(if ended { Ok(()) } else { Err("all nodes are running") })
        })
        .await;
    });
}

#[test]
fn a_node_with_a_wiped_disk_rejoins_as_a_new_member_and_nothing_is_lost() {
    let test = "a_node_with_a_wiped_disk_rejoins_as_a_new_member_and_nothing_is_lost";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let mut cluster = start(&network, |_| {}).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        registers.progress(100, TIMEOUT).await;
        // This may be the bootstrap node, the first in the list, which must not form a second cluster.
        let wiped = rng.usize(1..4);
        println!("node {wiped} is wiped");
        let before = clusters(&cluster).await;
        let old = status_of(&cluster, wiped).await.expect("it responds").id;
        cluster.nodes[wiped - 1].kill();
        std::fs::remove_dir_all(&cluster.nodes[wiped - 1].data).expect("the disk can be wiped");
        cluster.nodes[wiped - 1].start();
        let survivor = cluster.api(wiped % 3);
        let new = wait_for("the new node as a learner", TIMEOUT, || async {
            let seen = survivor.get_json("/cluster").await?;
            let rows = seen["nodes"].as_array().ok_or("no nodes")?;
            let learner = rows.iter().find(|row| row["voter"] == false);
            let id = learner.and_then(|row| row["node_id"].as_str()).map(str::to_owned);
            id.ok_or_else(|| seen.to_string())
        })
        .await;
        assert_ne!(new, old, "it lost its votes and acks, so it must not be the same voter");
        let path = format!("/cluster/members/{new}/promote");
        let body = json!({ "replaces": old });
        wait_for("its promotion", TIMEOUT, || async {
            let response = survivor.send(Method::POST, &path, Some(&body), &[]).await?;
            let seen = survivor.get_json("/cluster").await?;
            let rows = seen["nodes"].as_array().ok_or("no nodes")?;
            let voters = rows.iter().filter(|row| row["voter"] == true);
            let ids: Vec<_> = voters.filter_map(|row| row["node_id"].as_str()).collect();
            let done =
                ids.len() == 3 && ids.contains(&new.as_str()) && !ids.contains(&old.as_str());
            if done && rows.len() == 3 { Ok(()) } else { Err(format!("{response:?} {seen}")) }
        })
        .await;
        cluster.wait_ready().await;
        finish(&cluster, registers).await;
        assert_eq!(clusters(&cluster).await, before, "the cluster ID must not change");
    });
}

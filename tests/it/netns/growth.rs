//! A cluster grows to five nodes and shrinks back to three while serving clients.

use std::collections::BTreeSet;

use super::{TIMEOUT, leader_of, scenario, status_of};
use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;
use crate::support::wait_for;

/// The number of members at the start and at the end.
const INITIAL_NODES: usize = 3;

#[test]
fn three_nodes_grow_to_five_and_shrink_by_removing_the_leader_under_load() {
    let test = "three_nodes_grow_to_five_and_shrink_by_removing_the_leader_under_load";
    scenario(&format!("{}::{test}", module_path!()), 5, |network| async move {
        let mut rng = seeded_rng(test);
        let mut cluster = Cluster::prepare_in(&network);
        cluster.set("PEAT_PROMOTE_AFTER_MS", "1000");
        let first: Vec<_> =
            cluster.nodes[..INITIAL_NODES].iter().map(|node| node.peer_address()).collect();
        let first = first.join(",");
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            node.unset("PEAT_INITIAL_PEERS");
            node.set(
                if index < INITIAL_NODES { "PEAT_INITIAL_PEERS" } else { "PEAT_JOIN" },
                &first,
            );
            if index < INITIAL_NODES {
                node.start();
            }
        }
        wait_voters(&cluster, &[1, 2, 3]).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        for node in [4, 5] {
            cluster.nodes[node - 1].start();
            wait_voters(&cluster, &(1..=node).collect::<Vec<_>>()).await;
            registers.progress(50, TIMEOUT).await;
        }

        let mut members = vec![1, 2, 3, 4, 5];
        while members.len() > INITIAL_NODES {
            // Remove the leader, so that each removal also causes a leader change.
            let (removed, _) = leader_of(&cluster, &members).await;
            let id = status_of(&cluster, removed).await.expect("it responds").id;
            members.retain(|node| *node != removed);
            let rest = Api::new(members.iter().map(|node| cluster.nodes[node - 1].url()).collect());
            rest.remove_member(&id).await;
            let status = cluster.nodes[removed - 1].wait_exit(TIMEOUT).await;
            assert_eq!(status.code(), Some(0), "{}", cluster.nodes[removed - 1].log_tail());
            wait_voters(&cluster, &members).await;
            registers.progress(50, TIMEOUT).await;
        }
        println!("nodes {members:?} are left");
        let gone: Vec<_> = (0..5).filter(|index| !members.contains(&(index + 1))).collect();
        registers.finish_without(&gone).await;
        cluster.wait_equal().await;
    });
}

/// Waits until each of these nodes reports exactly this set as the members, all of them voters.
async fn wait_voters(cluster: &Cluster, nodes: &[usize]) {
    let expected: BTreeSet<_> = nodes.iter().map(|node| cluster.nodes[node - 1].url()).collect();
    wait_for(&format!("the voters {nodes:?}"), TIMEOUT, || async {
        for node in nodes {
            let seen = cluster.api(node - 1).get_json("/cluster").await?;
            let rows = seen["nodes"].as_array().ok_or("no nodes")?;
            let voters: BTreeSet<_> = rows
                .iter()
                .filter(|row| row["voter"] == true)
                .filter_map(|row| row["address"].as_str().map(str::to_owned))
                .collect();
            let settled = seen["joint"] == false && rows.len() == nodes.len();
            if voters != expected || !settled {
                return Err(format!("node {node} sees {seen}"));
            }
        }
        Ok(())
    })
    .await;
}

//! Members whose addresses change while there is no leader, and copies of their disks that run elsewhere.

use std::collections::BTreeSet;

use crate::support::{
    Cluster, TIMEOUT, WAIT_TIMEOUT, audit, closed, copy_directory, free_addresses, has, wait, write,
};
use peat_gateway_cluster::config::PeerTls;
use peat_gateway_cluster::{ClusterConfig, Consistency};
use peat_gateway_harness::certificates;
use peat_gateway_state::record::AuditAction;
use tempfile::TempDir;

const ALL: [usize; 3] = [0, 1, 2];

fn place(config: &mut ClusterConfig, address: &str, peers: &[String]) {
    config.peer_bind = Some(address.to_owned());
    config.peer_address = address.to_owned();
    config.http_address = format!("http://{address}/");
    config.initial_peers = peers.to_vec();
}

impl Cluster {
    /// Returns three stopped nodes that have the organization `before`.
    async fn switched_off() -> Self {
        let mut cluster = Self::of_three().await;
        write(&cluster.handle(0), "before").await.unwrap();
        cluster.wait_agreement().await;
        cluster.stop_all(&ALL).await;
        cluster
    }

    /// Skips the leadership transfer, which the last nodes would wait for in vain.
    async fn stop_all(&mut self, nodes: &[usize]) {
        for node_index in nodes {
            self.kill(*node_index);
            closed(&self.configs[*node_index].data_dir).await;
        }
    }

    async fn start_all(&mut self, nodes: &[usize]) {
        for node_index in nodes {
            self.start(*node_index).await;
        }
    }

    fn addresses(&self) -> Vec<String> {
        self.configs.iter().map(|config| config.peer_address.clone()).collect()
    }

    /// Gives each node its address, and the list of all.
    fn move_to(&mut self, addresses: &[String]) {
        for (config, address) in self.configs.iter_mut().zip(addresses) {
            place(config, address, addresses);
        }
    }

    /// Returns stopped nodes with copies of these nodes' data directories, at new addresses that they all list.
    fn copied(&self) -> Self {
        let copies = Self::configured(self.configs.len(), |_| {});
        for (original, copy) in self.configs.iter().zip(&copies.configs) {
            copy_directory(&original.data_dir, &copy.data_dir);
        }
        copies
    }

    /// Waits until every running node is ready and recorded at its configured address.
    async fn wait_recorded(&self) {
        self.wait_ready().await;
        let running = self.nodes.iter().zip(&self.configs).filter_map(|(node, config)| {
            Some((node.as_ref()?.handle().node_id(), config.peer_address.clone()))
        });
        let expected: BTreeSet<_> = running.collect();
        for handle in self.running() {
            wait("the addresses are recorded", || {
                let recorded: BTreeSet<_> = handle.peer_addresses().into_iter().collect();
                if expected.is_subset(&recorded) { Ok(()) } else { Err(recorded) }
            })
            .await;
        }
    }

    /// Checks that every running node has the data from before the move, and accepts a write.
    async fn assert_serves(&self, label: &str) {
        self.wait_recorded().await;
        for (number, handle) in self.running().iter().enumerate() {
            write(handle, &format!("{label}{number}")).await.unwrap();
            assert!(has(&handle.read(Consistency::default(), TIMEOUT).await.unwrap(), "before"));
        }
        self.wait_agreement().await;
    }

    /// Waits until a node exits as a copy, and returns the reason.
    async fn wait_rejected(&mut self, node_index: usize) -> String {
        let node = self.nodes[node_index].as_mut().unwrap();
        let reason = tokio::time::timeout(WAIT_TIMEOUT, node.failed()).await.expect("it exits");
        assert!(reason.contains("this data directory is a copy"), "{reason}");
        assert!(node.handle().check_readiness().is_err());
        reason
    }

    fn address_updates(&self) -> usize {
        let entries = audit(&self.running()[0]);
        entries.iter().filter(|(action, _)| *action == AuditAction::UpdateMember).count()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_changes_its_address_and_then_grows() {
    let mut cluster = Cluster::of_one().await;
    write(&cluster.handle(0), "before").await.unwrap();
    cluster.stop_all(&[0]).await;
    // An unrelated cluster has taken over the old address.
    let old = cluster.configs[0].peer_address.clone();
    let mut unrelated = Cluster::configured(1, |config| place(config, &old, &[]));
    unrelated.start(0).await;
    unrelated.wait_ready().await;
    place(&mut cluster.configs[0], &free_addresses(1)[0], &[]);
    cluster.start(0).await;
    cluster.assert_serves("moved").await;
    cluster.join(&[0]).await;
    cluster.wait_members(2, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_find_each_other_after_all_some_or_permuted_addresses_change() {
    let mut cluster = Cluster::switched_off().await;
    let new = free_addresses(5);
    let moves =
        [("all", [0, 1, 2]), ("rotated", [1, 2, 0]), ("two", [3, 4, 0]), ("mixed", [4, 0, 1])];
    for (label, places) in moves {
        cluster.move_to(&places.map(|place| new[place].clone()));
        cluster.start_all(&ALL).await;
        cluster.assert_serves(label).await;
        cluster.wait_members(3, 0).await;
        assert!(cluster.address_updates() >= 3, "the changes are audited");
        cluster.stop_all(&ALL).await;
    }
    // The membership has the addresses now, so no list is needed.
    cluster.configs.iter_mut().for_each(|config| config.initial_peers.clear());
    cluster.start_all(&ALL).await;
    cluster.assert_serves("unlisted").await;
}

/// A copied disk needs every member's confirmation, so the two nodes that list only the first must also find
/// each other.
#[tokio::test(flavor = "multi_thread")]
async fn copied_disks_of_a_grown_cluster_move_although_the_first_node_lists_no_peers() {
    let mut cluster = Cluster::switched_off().await.copied();
    let first = cluster.configs[0].peer_address.clone();
    cluster.configs.iter_mut().for_each(|config| config.initial_peers.clear());
    cluster.configs[1].membership.join = vec![first.clone()];
    cluster.configs[2].membership.join = vec![first];
    cluster.start_all(&[0, 1]).await;
    wait("the copies wait for the third member", || match cluster.handle(0).check_readiness() {
        Err(reason) if reason.to_string().contains("is a copy") => Ok(()),
        other => Err(other),
    })
    .await;
    assert!(cluster.running().iter().all(|handle| handle.membership().index == 0));
    cluster.start(2).await;
    cluster.assert_serves("moved").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_moves_without_a_member_which_returns_later_at_a_new_address_without_a_list() {
    let mut cluster = Cluster::switched_off().await;
    let old = cluster.addresses();
    // One member takes the address of the one that stays down.
    let mut new = free_addresses(3);
    new[0] = old[2].clone();
    cluster.move_to(&new);
    cluster.configs[2].initial_peers.clear();
    cluster.start_all(&[0, 1]).await;
    cluster.assert_serves("two").await;
    let members = cluster.handle(0).members(TIMEOUT).await;
    let problem = members.into_iter().find_map(|member| member.problem).unwrap();
    assert!(problem.contains("Start it at another address"), "{problem}");
    cluster.start(2).await;
    cluster.assert_serves("three").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_list_that_was_down_while_the_others_moved_is_found_by_the_leader() {
    let mut cluster = Cluster::switched_off().await;
    let mut new = free_addresses(3);
    new[0] = cluster.configs[0].peer_address.clone();
    cluster.move_to(&new);
    cluster.configs[0].initial_peers.clear();
    cluster.start_all(&[1, 2]).await;
    cluster.assert_serves("two").await;
    cluster.start(0).await;
    cluster.assert_serves("three").await;
}

/// As in a new Kubernetes namespace, discovery returns IP addresses, and the certificates have only the new names.
#[tokio::test(flavor = "multi_thread")]
async fn members_with_new_names_and_certificates_find_each_other_through_dns() {
    let mut cluster = Cluster::switched_off().await;
    let directory = TempDir::new().unwrap();
    certificates::generate(directory.path(), &["localhost".to_owned()]).unwrap();
    let binds = free_addresses(3);
    let names: Vec<_> = binds.iter().map(|bind| bind.replace("127.0.0.1", "localhost")).collect();
    for (node_index, config) in cluster.configs.iter_mut().enumerate() {
        place(config, &names[node_index], &[]);
        config.peer_bind = Some(binds[node_index].clone());
        config.membership.discover = names.clone();
        config.membership.expect = 3;
        config.peer_tls = Some(PeerTls {
            ca: directory.path().join(certificates::CA),
            cert: directory.path().join(certificates::CERT),
            key: directory.path().join(certificates::KEY),
        });
    }
    cluster.start_all(&ALL).await;
    cluster.assert_serves("moved").await;
}

/// The checks for copies must not stop a healthy cluster from moving one member at a time.
#[tokio::test(flavor = "multi_thread")]
async fn running_cluster_moves_one_member_at_a_time_with_the_final_list() {
    let mut cluster = Cluster::of_three().await;
    write(&cluster.handle(0), "before").await.unwrap();
    let new = free_addresses(3);
    for node_index in ALL {
        cluster.stop_all(&[node_index]).await;
        place(&mut cluster.configs[node_index], &new[node_index], &new);
        cluster.start(node_index).await;
        cluster.assert_serves(&format!("step{node_index}-")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_beside_a_live_cluster_exit_and_change_nothing() {
    let mut live = Cluster::switched_off().await;
    let cases: [(&[usize], bool); 4] =
        [(&ALL, false), (&[0, 2], false), (&[1], false), (&ALL, true)];
    let all_copies = cases.map(|_| live.copied());
    live.start_all(&ALL).await;
    live.wait_ready().await;
    for (mut copies, (started, has_new_token)) in all_copies.into_iter().zip(cases) {
        if has_new_token {
            copies.configs.iter_mut().for_each(|config| config.cluster_token.push_str(", new"));
        }
        copies.start_all(started).await;
        for node_index in started {
            let reason = copies.wait_rejected(*node_index).await;
            assert!(reason.contains(&live.configs[*node_index].peer_address), "{reason}");
        }
    }
    live.assert_serves("after").await;
    assert_eq!(live.address_updates(), 0);
    assert_eq!(live.handle(0).membership().index, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_of_a_running_single_node_exits() {
    let mut live = Cluster::of_one().await;
    live.stop_all(&[0]).await;
    let mut copy = live.copied();
    live.start(0).await;
    copy.start(0).await;
    copy.wait_rejected(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_that_cannot_find_its_original_is_rejected_by_a_member_that_can() {
    let mut live = Cluster::switched_off().await;
    let mut copies = live.copied();
    place(&mut live.configs[0], &free_addresses(1)[0], &[]);
    live.start_all(&ALL).await;
    live.wait_recorded().await;
    // Without the token, the copy doesn't learn where its original has moved.
    copies.configs[0].cluster_token.push_str(", new");
    copies.configs[0].initial_peers.clear();
    copies.start(0).await;
    let reason = copies.wait_rejected(0).await;
    assert!(reason.contains(&live.configs[0].peer_address), "{reason}");
    live.assert_serves("after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_replaces_a_stopped_member_only_if_its_settings_list_the_live_cluster() {
    let mut live = Cluster::switched_off().await;
    let mut copies = live.copied();
    live.start_all(&[1, 2]).await;
    live.wait_ready().await;
    copies.start_all(&ALL).await;
    for node_index in ALL {
        copies.wait_rejected(node_index).await;
    }
    let reason = copies.wait_rejected(0).await;
    assert!(reason.contains("its cluster is still running"), "{reason}");
    assert_eq!(live.address_updates(), 0);

    copies.stop_all(&ALL).await;
    live.configs[0] = copies.configs[0].clone();
    live.configs[0].initial_peers = live.addresses();
    live.start(0).await;
    live.assert_serves("moved").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rolled_back_disk_goes_out_of_service_although_all_addresses_change() {
    let mut cluster = Cluster::switched_off().await;
    let old = cluster.copied();
    cluster.start_all(&ALL).await;
    cluster.wait_ready().await;
    let leader = cluster.leader().await;
    let rolled_back = (leader + 1) % 3;
    let away = (leader + 2) % 3;
    // Only the leader and the disk that is rolled back have this write.
    cluster.stop_all(&[away]).await;
    write(&cluster.handle(leader), "late").await.unwrap();
    cluster.stop_all(&[rolled_back, leader]).await;
    cluster.configs[rolled_back].data_dir = old.configs[rolled_back].data_dir.clone();
    cluster.move_to(&free_addresses(3));
    cluster.start_all(&[rolled_back, away, leader]).await;
    wait("the node is out of service", || match cluster.handle(rolled_back).check_readiness() {
        Err(reason) if reason.to_string().contains("rolled back") => Ok(()),
        other => Err(other),
    })
    .await;
    cluster.stop(rolled_back).await;
    cluster.assert_serves("moved").await;
    assert!(has(&cluster.handle(away).local_view(), "late"));
}

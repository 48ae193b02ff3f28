//! Leadership moves on facts: connections, deliveries and local failures count for more than probes (INV-17).

use std::path::{Path, PathBuf};
use std::process::Command;

use reqwest::Method;
use serde_json::json;

use super::reachability::{leadership_stays, wait_for_events};
use super::{TIMEOUT, leader_of, scenario, start, status_of};
use crate::support::cluster::Cluster;
use crate::support::deliveries::{create_file_and_webhook, file_lines};
use crate::support::device_fleet::DeviceFleet;
use crate::support::net::{CLIENT, Network};
use crate::support::webhook::Receiver;
use crate::support::{not_run, previous, wait_for};

const ALL: [usize; 3] = [1, 2, 3];

/// Transfers leadership as an operator does, and returns the new term.
async fn transfer(cluster: &Cluster, node: usize) -> u64 {
    wait_for(&format!("node {node} to lead"), TIMEOUT, || async {
        let body = json!({ "to": status_of(cluster, node).await?.id });
        let response =
            cluster.any().send(Method::POST, "/cluster/transfer", Some(&body), &[]).await?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    let (leader, term) = leader_of(cluster, &ALL).await;
    assert_eq!(leader, node);
    term
}

/// Waits for the only election after `term`, and returns its winner.
async fn successor(cluster: &Cluster, term: u64) -> usize {
    let (leader, new_term) = wait_for("another leader", TIMEOUT, || async {
        let now = leader_of(cluster, &ALL).await;
        if now.1 > term { Ok(now) } else { Err(now) }
    })
    .await;
    assert_eq!(new_term, term + 1);
    leader
}

/// Waits until a file below `directory` has an event about the document.
async fn wait_for_file(directory: &Path, document: &str) {
    wait_for(&format!("{document} in {}", directory.display()), TIMEOUT, || async {
        let lines = file_lines(directory);
        let is_delivered =
            lines.iter().any(|line| String::from_utf8_lossy(line).contains(document));
        if is_delivered { Ok(()) } else { Err(lines.len()) }
    })
    .await;
}

async fn create_file_sink(cluster: &Cluster) {
    let sink = json!({ "sink_type": { "File": { "name": "events" } } });
    cluster.any().create("/orgs/acme/sinks", &sink).await;
}

fn block_webhook(network: &Network, node: usize, receiver: &Receiver) {
    let port = reqwest::Url::parse(&receiver.url).expect("a URL").port().expect("a port");
    network.block_port(node, CLIENT, port);
}

/// Lets the devices receive packets only from this node's mesh port, as NAT does after they have dialed it.
fn hide_devices(network: &Network, cluster: &Cluster, node: usize) {
    let (address, port) = cluster.nodes[node - 1].mesh_address().rsplit_once(':').expect("a port");
    let rules = format!("ip saddr {address} udp sport {port} accept; meta l4proto udp drop;");
    let chain = format!("chain in {{ type filter hook input priority 0; {rules} }}");
    network.run_in(CLIENT, &["nft", "-f", "-"], &format!("table ip nat_box {{\n{chain}\n}}\n"));
}

/// Starts a device that is connected to the leader, and a webhook that only the followers reach.
async fn fleet_and_blocked_webhook(
    network: &Network,
    cluster: &Cluster,
    leader: usize,
) -> (DeviceFleet, Receiver) {
    let receiver = Receiver::start_at(&Network::client()).await;
    let fleet = DeviceFleet::start_at(&cluster.any(), &Network::client(), 1, 0, 1).await;
    block_webhook(network, leader, &receiver);
    create_file_and_webhook(&cluster.any(), &receiver).await;
    fleet.put("sensors:one", 1);
    wait_for_file(&cluster.sinks, "sensors:one").await;
    (fleet, receiver)
}

#[test]
fn a_fleet_behind_nat_keeps_its_leader_until_another_node_shows_that_it_reaches_it() {
    let test = "a_fleet_behind_nat_keeps_its_leader_until_another_node_shows_that_it_reaches_it";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let (leader, term) = leader_of(&cluster, &ALL).await;
        hide_devices(&network, &cluster, leader);
        let (fleet, receiver) = fleet_and_blocked_webhook(&network, &cluster, leader).await;
        cluster.nodes[leader - 1].wait_logged("keeping leadership").await;
        fleet.put("sensors:two", 2);
        wait_for_file(&cluster.sinks, "sensors:two").await;
        assert_eq!(leader_of(&cluster, &ALL).await, (leader, term));

        network.run_in(CLIENT, &["nft", "flush", "ruleset"], "");
        assert_ne!(successor(&cluster, term).await, leader);
        fleet.put("sensors:three", 3);
        wait_for_events(&receiver, 3).await;
    });
}

#[test]
fn a_leader_whose_mesh_port_is_taken_moves_although_an_operator_chose_it() {
    let test = "a_leader_whose_mesh_port_is_taken_moves_although_an_operator_chose_it";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let (first, _) = leader_of(&cluster, &ALL).await;
        let chosen = first % 3 + 1;
        let sound = chosen % 3 + 1;
        let take_port = |node: usize| {
            network.binder(node)(cluster.nodes[node - 1].mesh_address().parse().unwrap())
        };
        let _chosen_port = take_port(chosen).unwrap();
        let fleet = DeviceFleet::start_at(&cluster.any(), &Network::client(), 1, 0, 1).await;
        create_file_sink(&cluster).await;
        fleet.put("sensors:one", 1);
        wait_for_file(&cluster.sinks, "sensors:one").await;

        let term = transfer(&cluster, chosen).await;
        // A follower with the same failure is no remedy.
        let _first_port =
            wait_for("the port to close", TIMEOUT, || async { take_port(first) }).await;
        fleet.put("sensors:two", 2);
        assert_eq!(successor(&cluster, term).await, sound);
        wait_for_file(&cluster.sinks, "sensors:two").await;
    });
}

/// A volume for one node's file sinks.
struct Volume(PathBuf);

impl Volume {
    fn mount(path: PathBuf) -> Self {
        std::fs::create_dir(&path).expect("a directory");
        let volume = Self(path);
        volume.run_mount(&["-t", "tmpfs", "none"]);
        volume
    }

    fn run_mount(&self, arguments: &[&str]) {
        assert!(
            Command::new("mount")
                .args(arguments)
                .arg(&self.0)
                .status()
                .expect("mount runs")
                .success()
        );
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        Command::new("umount").arg("--lazy").arg(&self.0).status().ok();
    }
}

/// All nodes share one host and one mesh port here, so the followers find that port in use by the leader.
#[test]
fn a_leader_whose_sink_volume_is_read_only_moves_once_another_node_has_a_writable_one() {
    let test = "a_leader_whose_sink_volume_is_read_only_moves_once_another_node_has_a_writable_one";
    scenario(&format!("{}::{test}", module_path!()), 1, |_network| async move {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        let mesh_address = cluster.nodes[0].mesh_address().to_owned();
        cluster.set("PEAT_MESH_BIND", &mesh_address);
        let volumes = ALL.map(|node| Volume::mount(cluster.sinks.join(node.to_string())));
        for (node, volume) in cluster.nodes.iter_mut().zip(&volumes) {
            volume.run_mount(&["-o", "remount,ro"]);
            node.set("PEAT_FILE_SINK_DIR", volume.0.to_str().unwrap());
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let (leader, term) = leader_of(&cluster, &ALL).await;
        let fleet = DeviceFleet::start(&cluster.any(), 1, 0, 1).await;
        create_file_sink(&cluster).await;
        fleet.put("sensors:one", 1);
        let repaired = leader % 3 + 1;
        cluster.nodes[repaired - 1].wait_logged("this node has a local failure").await;
        assert_eq!(leader_of(&cluster, &ALL).await, (leader, term));

        volumes[repaired - 1].run_mount(&["-o", "remount,rw"]);
        assert_eq!(successor(&cluster, term).await, repaired);
        fleet.put("sensors:two", 2);
        for document in ["sensors:one", "sensors:two"] {
            wait_for_file(&volumes[repaired - 1].0, document).await;
        }
    });
}

#[test]
fn an_operators_transfer_stands_against_probes_while_the_other_nodes_restart() {
    let test = "an_operators_transfer_stands_against_probes_while_the_other_nodes_restart";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut cluster = start(&network, Cluster::relax_timeouts).await;
        let (chosen, term) = leader_of(&cluster, &ALL).await;
        let (fleet, receiver) = fleet_and_blocked_webhook(&network, &cluster, chosen).await;
        // Probes move an elected leader.
        assert_ne!(successor(&cluster, term).await, chosen);
        wait_for_events(&receiver, 1).await;

        let term = transfer(&cluster, chosen).await;
        fleet.put("sensors:two", 2);
        wait_for_file(&cluster.sinks, "sensors:two").await;
        for node in ALL.into_iter().filter(|node| *node != chosen) {
            cluster.nodes[node - 1].stop();
            cluster.nodes[node - 1].start();
            cluster.wait_ready().await;
        }
        leadership_stays(&cluster, &ALL).await;
        assert_eq!(leader_of(&cluster, &ALL).await, (chosen, term));
    });
}

#[test]
fn a_leader_of_the_last_release_moves_to_an_upgraded_node_only_if_that_reaches_its_fleet() {
    let test =
        "a_leader_of_the_last_release_moves_to_an_upgraded_node_only_if_that_reaches_its_fleet";
    let Ok(old) = previous::binary().map_err(|why| not_run(test, &why)) else { return };
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut cluster = start(&network, |cluster| {
            cluster.relax_timeouts();
            cluster.nodes.iter_mut().for_each(|node| node.binary.clone_from(&old));
        })
        .await;
        let (leader, term) = leader_of(&cluster, &ALL).await;
        for node in ALL.into_iter().filter(|node| *node != leader) {
            cluster.nodes[node - 1].stop();
            cluster.nodes[node - 1].binary = crate::support::cluster::BINARY.into();
            cluster.nodes[node - 1].start();
            cluster.wait_ready().await;
        }
        hide_devices(&network, &cluster, leader);
        let (_fleet, receiver) = fleet_and_blocked_webhook(&network, &cluster, leader).await;
        // The webhook takes a while to time out, and then the leader collects its evidence.
        for _ in 0..2 {
            leadership_stays(&cluster, &ALL).await;
        }
        assert_eq!(leader_of(&cluster, &ALL).await, (leader, term));

        network.run_in(CLIENT, &["nft", "flush", "ruleset"], "");
        assert_ne!(successor(&cluster, term).await, leader);
        wait_for_events(&receiver, 1).await;
    });
}

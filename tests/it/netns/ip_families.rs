//! `[::]`, the chart's default bind address, works whichever IP families a host has.

use std::process::{Command, Stdio};

use serde_json::json;

use super::{TIMEOUT, scenario};
use crate::support::api::Api;
use crate::support::certificates::{self, TestCa};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, NodeLocation, command};
use crate::support::net::Network;
use crate::support::{self, cli, wait_for};

/// Returns a command that runs through a wrapper.
fn wrapped(wrapper: &[String]) -> Command {
    let mut command = Command::new(&wrapper[0]);
    command.args(&wrapper[1..]);
    command
}

fn shell(wrapper: &[String], script: &str) {
    let status = wrapped(wrapper).args(["sh", "-ec", script]).status().expect("a shell");
    assert!(status.success(), "{script}");
}

/// Prepares a node for each host and wrapper, with every listener on `[::]`.
fn prepare(hosts: &[(String, Vec<String>)]) -> Cluster {
    let mut cluster = Cluster::prepare_at(hosts.len(), |root, number| NodeLocation {
        host: hosts[number - 1].0.clone(),
        data: root.join(format!("node-{number}")),
        wrapper: hosts[number - 1].1.clone(),
    });
    let addresses = hosts.iter().map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let ca = TestCa::new("test cluster");
    certificates::write(cluster.directory(), certificates::CA, &ca.pem);
    ca.sign_for(&addresses.collect::<Vec<_>>(), 2100).write(cluster.directory());
    cluster.relax_timeouts();
    cluster.set("PEAT_ALLOW_PLAIN_HTTP", "true");
    cluster.set("PEAT_MESH_BIND", "[::]:11204");
    for node in &mut cluster.nodes {
        node.set("PEAT_GATEWAY_BIND", &format!("[::]:{}", node.http_port));
        node.set("PEAT_PEER_BIND", &format!("[::]:{}", node.peer_port));
    }
    cluster
}

/// Makes a node the leader with the CLI on its own host, then syncs a device through the advertised addresses.
async fn lead_and_sync(cluster: &Cluster, position: usize) {
    let node = &cluster.nodes[position];
    let api = cluster.api(position);
    let name = format!("node-{}", position + 1);
    let lead = || {
        let mut transfer = wrapped(&node.wrapper);
        transfer.arg(&node.binary).args(["cluster", "transfer", "--to", &name]);
        transfer.env("PEAT_GATEWAY_BIND", format!("[::]:{}", node.http_port));
        transfer.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).env_remove("PEAT_URL");
        let output = cli::finish(transfer);
        if output.code == 0 { Ok(()) } else { Err(format!("{output:?}")) }
    };
    wait_for(&format!("{name} to lead"), TIMEOUT, || async { lead() }).await;

    let token = api.create("/orgs/acme/tokens", &json!({"app_id": "field", "label": name})).await;
    let join = token["join"].as_str().expect("a join string");
    let mut device = tokio::process::Command::from(command());
    device.args(["mesh-node", "--name", &name, "--documents", "1", "--join", join]);
    device.current_dir(cluster.directory()).stdin(Stdio::null()).stdout(Stdio::null());
    let _device = device.kill_on_drop(true).spawn().expect("the device starts");
    wait_for(&format!("a document through {name}"), TIMEOUT, || async {
        if cluster.leader().await != position {
            lead()?;
        }
        let documents = api.get_json("/orgs/acme/formations/field/documents").await?.to_string();
        if documents.contains(&name) { Ok(()) } else { Err(documents) }
    })
    .await;
}

async fn start(cluster: &mut Cluster) -> Api {
    cluster.start_all();
    cluster.wait_ready().await;
    let api = cluster.any();
    api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
    api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
    api
}

#[test]
fn the_ipv6_wildcard_serves_clients_peers_and_devices_on_every_kind_of_host() {
    let test = "the_ipv6_wildcard_serves_clients_peers_and_devices_on_every_kind_of_host";
    if !std::path::Path::new("/proc/sys/net/ipv6").exists() {
        return support::not_run(test, "the kernel has no IPv6");
    }
    scenario(&format!("{}::{test}", module_path!()), 5, |network| async move {
        let add_ipv6 = |host: usize| {
            format!(
                "echo 0 > /proc/sys/net/ipv6/conf/all/disable_ipv6
                 ip addr add fd77::{host}/64 dev eth0 nodad"
            )
        };
        shell(&["env".to_owned()], &add_ipv6(100));
        // Node 1 is dual-stack, but its sockets default to IPv6 only. Node 2 has IPv6 turned off, and node 3 has
        // none in its kernel. Nodes 4 and 5 have only IPv6.
        shell(&network.enter(1), &add_ipv6(1));
        shell(&network.enter(1), "echo 1 > /proc/sys/net/ipv6/bindv6only");
        shell(&network.enter(2), "echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6");
        let mut ipv4 = [1, 2, 3].map(|node| (Network::address(node), network.enter(node)));
        let without_ipv6 = support::root().join("tests/it/netns/without_ipv6.py");
        ipv4[2].1.extend(["python3", cli::text(&without_ipv6)].map(str::to_owned));
        let ipv6 = [4, 5].map(|node| {
            shell(&network.enter(node), &format!("ip -4 addr flush dev eth0\n{}", add_ipv6(node)));
            (format!("[fd77::{node}]"), network.enter(node))
        });

        let mut ipv4 = prepare(&ipv4);
        let mut ipv6 = prepare(&ipv6);
        // Otherwise each device would first wait for the followers' addresses to time out.
        for (number, node) in (1..).zip(&mut ipv4.nodes) {
            node.set("PEAT_MESH_ADVERTISE", &Network::address(number));
        }
        let (_, api) = tokio::join!(start(&mut ipv4), start(&mut ipv6));
        let dual_stack = Api::new(vec![format!("http://[fd77::1]:{}", ipv4.nodes[0].http_port)]);
        dual_stack.read("/orgs/acme").await;
        let formation = api.read("/orgs/acme/formations/field").await;
        assert_eq!(formation["mesh_addresses"], json!(["[fd77::4]:11204", "[fd77::5]:11204"]));
        let each_ipv4_host = async {
            for position in 0..3 {
                lead_and_sync(&ipv4, position).await;
            }
        };
        tokio::join!(each_ipv4_host, lead_and_sync(&ipv6, 0));
    });
}

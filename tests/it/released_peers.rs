//! Devices that behave like released peat-mesh versions, against a cluster whose leader changes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::bundle::CertificateBundle;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity;
use peat_gateway_mesh::node::profile::{PeatMesh, PeatProtocol, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::{self, deliveries, ports, wait_for};

/// Timeout for any step, including a leader change and the expiry of a dead connection.
const TIMEOUT: Duration = Duration::from_secs(90);
/// How long the device keeps a dead connection: long enough for the next leader to connect first. Released
/// versions wait twice as long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum pause in delivery when a device drops the new leader's connection.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The default name under which gateways join meshes.
const GATEWAY_NAME: &str = "peat-gateway";

fn put(node: &MeshNode, key: &str) {
    let Value::Object(fields) = json!({ "name": key }) else { unreachable!("an object") };
    node.write(&Change::Put { key: key.to_owned(), fields }).expect("the write succeeds");
}

/// Waits until the file sink contains an event for a document.
async fn is_delivered(sinks: &Path, key: &str) {
    wait_for(&format!("{key} in the sink"), TIMEOUT, || async {
        let lines = deliveries::file_lines(sinks);
        let is_present = lines.iter().any(|line| String::from_utf8_lossy(line).contains(key));
        if is_present { Ok(()) } else { Err(format!("{} lines", lines.len())) }
    })
    .await;
}

async fn credentials(cluster: &Cluster, formation: &str) -> Credentials {
    let path = format!("/orgs/acme/formations/{formation}/credentials");
    let response = cluster.any().read(&path).await;
    let bytes = STANDARD.decode(response["credentials"].as_str().expect("credentials"));
    Credentials::decode(&bytes.expect("base64")).expect("credentials")
}

async fn create_with_sink(cluster: &Cluster) {
    let api = cluster.any();
    api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
    api.create("/orgs/acme/sinks", &json!({ "sink_type": { "File": { "name": "events" } } })).await;
}

#[test]
fn node_that_forgets_the_new_leader_s_connection_with_the_dead_one_resumes_syncing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        create_with_sink(&cluster).await;
        let bind = SocketAddr::from(([127, 0, 0, 1], ports::free()));
        let formation = json!({ "app_id": "field", "static_peers": [format!("unit@{bind}")] });
        cluster.any().create("/orgs/acme/formations", &formation).await;
        let secret = credentials(&cluster, "field").await.formation_secret().clone();
        let mut config = NodeConfig::new("unit", "field", secret);
        let profile = PeatMesh { pushes: true, idle_timeout: IDLE_TIMEOUT, ..PeatMesh::default() };
        config.bind = bind;
        config.peer_profile = PeerProfile::PeatMesh(profile);
        let unit = MeshNode::start(config).await.expect("a device starts");
        put(&unit, "reports:before");
        is_delivered(&cluster.sinks, "reports:before").await;

        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        put(&unit, "reports:meanwhile");
        is_delivered(&cluster.sinks, "reports:meanwhile").await;
        wait_for("the node to forget both connections", TIMEOUT, || async {
            if unit.status().links == 0 { Ok(()) } else { Err(unit.status().to_string()) }
        })
        .await;
        let dropped = Instant::now();
        put(&unit, "reports:after");
        is_delivered(&cluster.sinks, "reports:after").await;
        assert!(dropped.elapsed() <= PAUSE_MAX, "delivery paused for {:?}", dropped.elapsed());
        unit.stop().await;
    });
}

#[test]
fn devices_find_their_formation_at_the_same_port_under_any_leader() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(3).await;
        create_with_sink(&cluster).await;
        let mut devices = Vec::new();
        for (slot, formation) in ["alpha", "beta"].into_iter().enumerate() {
            cluster.any().create("/orgs/acme/formations", &json!({ "app_id": formation })).await;
            // Each node reports its own address, because nodes on one machine can't share a port.
            let mut sockets = Vec::new();
            for (index, node) in cluster.nodes.iter().enumerate() {
                let mut address: SocketAddr = node.mesh_address().parse().expect("an address");
                address.set_port(address.port() + slot as u16);
                let shown = cluster.api(index);
                let path = format!("/orgs/acme/formations/{formation}");
                let shown = shown.read(&path).await;
                assert_eq!(shown["mesh_port"], address.port(), "{shown}");
                assert_eq!(shown["mesh_addresses"], json!([address.to_string()]), "{shown}");
                sockets.push(address);
            }
            let secret = credentials(&cluster, formation).await.formation_secret().clone();
            let id = identity::endpoint_id(&secret[..], GATEWAY_NAME);
            let mut config = NodeConfig::new(format!("device-{formation}"), formation, secret);
            config.peer_profile = PeerProfile::PeatProtocol(PeatProtocol::default());
            config.peers = vec![PeerAddress { id, sockets }];
            devices.push(MeshNode::start(config).await.expect("a device starts"));
        }
        for round in 0..3 {
            for (number, device) in devices.iter().enumerate() {
                let key = format!("reports:{number}-{round}");
                put(device, &key);
                is_delivered(&cluster.sinks, &key).await;
            }
            let leader = cluster.leader().await;
            let api = cluster.api(leader);
            let transfer = api.send(Method::POST, "/cluster/transfer", None, &[]).await;
            let transfer = transfer.expect("a response");
            assert!(transfer.status < 300, "{transfer:?}");
        }
        for device in devices {
            device.stop().await;
        }
    });
}

#[test]
fn device_that_requires_certificates_learns_the_gateway_s_from_another_device() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        create_with_sink(&cluster).await;
        let [friend_at, strict_at] =
            [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::free())));
        let peers = [format!("friend@{friend_at}"), format!("strict@{strict_at}")];
        let formation = json!({ "app_id": "field", "static_peers": peers });
        cluster.any().create("/orgs/acme/formations", &formation).await;
        let secret = credentials(&cluster, "field").await.formation_secret().clone();
        let start = async |name: &str, bind, certified| {
            let mut config = NodeConfig::new(name, "field", secret.clone());
            config.bind = bind;
            config.certified = certified;
            // The port of a device that has just stopped may still be in use.
            wait_for("a device to start", TIMEOUT, || MeshNode::start(config.clone())).await
        };
        let friend = start("friend", friend_at, None).await;
        let strict = start("strict", strict_at, Some(Arc::default())).await;

        let gateway = identity::endpoint_id(&secret[..], GATEWAY_NAME);
        let document = format!("certificates:{}", hex::encode(gateway.as_bytes()));
        let synced = wait_for("the gateway's certificate in the mesh", TIMEOUT, || async {
            friend.document(&document).ok_or_else(|| strict.status().to_string())
        })
        .await;
        strict.stop().await;
        let encoded = STANDARD.decode(synced.json["cert_data"].as_str().expect("a certificate"));
        let certificate =
            MeshCertificate::decode(&encoded.expect("base64")).expect("a certificate");
        let mut bundle = CertificateBundle::new([certificate.issuer_key()]);
        bundle.add(certificate, support::now_ms()).expect("the mesh's authority signed it");

        let strict = start("strict", strict_at, Some(Arc::new(bundle))).await;
        put(&strict, "reports:strict");
        is_delivered(&cluster.sinks, "reports:strict").await;
        strict.stop().await;
        friend.stop().await;
    });
}

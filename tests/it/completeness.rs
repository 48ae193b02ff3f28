//! Every node reports skipped input in the formation's completeness status until the cause is resolved.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::endpoint_id;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, cli, ports, wait_for};

/// Longer than the first retry of a document that was over the quota.
const TIMEOUT: Duration = Duration::from_secs(100);
const FIELD: &str = "/orgs/acme/formations/field";

/// Waits until a formation has the status and exactly these numbers of gaps, and returns it.
async fn wait_status(api: &Api, app: &str, status: &str, gaps: Value) -> Value {
    wait_for(&format!("{app} to be {status} with {gaps}"), TIMEOUT, || async {
        let found = api.get_json(&format!("/completeness?app_id={app}")).await?[0].take();
        let is_reached = found["status"] == status && found["gaps_by_reason"] == gaps;
        if is_reached { Ok(found) } else { Err(found.to_string()) }
    })
    .await
}

/// Waits until `/health` has the status and contains the text, and returns it as text.
async fn health(api: &Api, status: &str, text: &str) -> String {
    wait_for(&format!("/health to be {status} with {text}"), TIMEOUT, || async {
        let health = api.get_json("/health").await?;
        let shown = health.to_string();
        if health["status"] == status && shown.contains(text) { Ok(shown) } else { Err(shown) }
    })
    .await
}

fn gap<'a>(formation: &'a Value, reason: &str) -> &'a Value {
    let gaps = formation["gaps"].as_array().expect("a list of gaps");
    gaps.iter().find(|gap| gap["reason"] == reason).expect("a gap with this reason")
}

#[test]
fn documents_over_a_limit_are_reported_by_a_follower_until_they_are_fixed() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start_relaxed(3).await;
        let field = DeviceFleet::start_paced(&cluster.any(), Pacing::Stock).await;
        let leader = cluster.leader().await;
        let position = (leader + 1) % 3;
        let follower = cluster.api(position);
        field.put("orders:small", 1);
        wait_status(&follower, "field", "complete", json!({})).await;

        let long_key = format!("files:{}", "k".repeat(1100));
        field.put(&long_key, 1);
        field.put("trees:deep", (0..100).fold(json!(1), |inner, _| json!({"o": inner})));
        field.put("photos:large", "x".repeat(17 << 20));
        let all = json!({"document_too_large": 1, "key_too_long": 1, "nesting_too_deep": 1});
        let found = wait_status(&follower, "field", "incomplete", all.clone()).await;
        let since = gap(&found, "nesting_too_deep")["since"].clone();
        let large = gap(&found, "document_too_large");
        assert_eq!(large["document"], "photos:large");
        assert_eq!(large["device"], follower.read(&format!("{FIELD}/peers")).await[0]["peer_id"]);
        assert_eq!(gap(&found, "nesting_too_deep")["document"], "trees:deep");

        let public = health(&follower, "degraded", "documents over 16 MiB").await;
        assert!(!public.contains("photos") && !public.contains("acme"), "{public}");
        let series =
            r#"peat_formation_gaps{formation="field",org="acme",reason="document_too_large"} 1"#;
        let metrics = follower.get("/metrics").await.expect("a response").body;
        assert!(metrics.contains(series), "{metrics}");
        let url = cluster.nodes[position].url();
        let printed = cli::run(&["formation", "completeness", "--url", &url, "--output", "table"]);
        for part in ["incomplete", "photos:large", large["remedy"].as_str().expect("a remedy")] {
            assert!(printed.stdout.contains(part), "{printed:?}");
        }

        // A new observer finds all three again, although the deep document isn't resent.
        let mut peers = follower.read(FIELD).await["static_peers"].take();
        peers.as_array_mut().expect("a list").push("unnamed:1".into());
        follower.patch(FIELD, &json!({"static_peers": peers})).await;
        wait_for("the gaps to be found again", TIMEOUT, || async {
            let found = wait_status(&follower, "field", "incomplete", all.clone()).await;
            let is_new = gap(&found, "nesting_too_deep")["since"] != since;
            if is_new { Ok(()) } else { Err(found.to_string()) }
        })
        .await;

        field.delete(&long_key);
        field.delete("photos:large");
        field.put("trees:deep", "flat");
        wait_status(&follower, "field", "complete", json!({})).await;
        health(&follower, "ok", r#""completeness":"complete""#).await;

        cluster.nodes[leader].kill();
        cluster.nodes[(leader + 2) % 3].kill();
        wait_status(&follower, "field", "unknown", json!({})).await;
        health(&follower, "degraded", r#""completeness":"unknown""#).await;
    });
}

#[test]
fn exhausted_quotas_are_reported_until_they_are_raised() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let field = DeviceFleet::start_paced(&api, Pacing::Stock).await;
        let set = async |quotas| api.patch("/orgs/acme", &json!({"quotas": quotas})).await;
        set(json!({"max_documents_per_formation": 2})).await;
        (0..5).for_each(|number| field.put(&format!("orders:{number}"), number));
        let found = wait_status(&api, "field", "incomplete", json!({"document_quota": 3})).await;
        assert!(gap(&found, "document_quota")["device"].is_string(), "{found}");
        set(json!({"max_documents_per_formation": 100})).await;
        wait_status(&api, "field", "complete", json!({})).await;
        assert_eq!(api.read(FIELD).await["documents"], 5);

        set(json!({"max_journal_bytes": 1 << 20})).await;
        field.put("photos:1", "x".repeat(2 << 20));
        wait_status(&api, "field", "incomplete", json!({"journal_full": 1})).await;
        set(json!({"max_journal_bytes": 1 << 30})).await;
        wait_status(&api, "field", "complete", json!({})).await;
        assert_eq!(api.read(FIELD).await["documents"], 6);
    });
}

#[test]
fn devices_that_cannot_join_are_reported() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let _field = DeviceFleet::start_paced(&api, Pacing::Stock).await;
        let access = async |access| {
            let patch = json!({"enrollment": {"mesh_access": access}, "disconnect_devices": true});
            api.patch(FIELD, &patch).await;
        };
        access("certified").await;
        wait_status(&api, "field", "incomplete", json!({"device_rejected": 1})).await;
        access("secret").await;
        wait_status(&api, "field", "complete", json!({})).await;

        let credentials = api.read(&format!("{FIELD}/credentials")).await;
        let gateway = PeerAddress {
            id: credentials["gateway_id"].as_str().expect("an ID").parse().expect("a valid ID"),
            sockets: vec![cluster.nodes[0].mesh_address().parse().expect("an address")],
        };
        let mut devices = Vec::new();
        for app in ["field", "other"] {
            let mut config = NodeConfig::new(format!("wrong-{app}"), app, [7; 32].into());
            config.bind = SocketAddr::from(([127, 0, 0, 1], 0));
            config.peers = vec![gateway.clone()];
            devices.push(MeshNode::start(config).await.expect("a device starts"));
        }
        let found = wait_status(&api, "field", "incomplete", json!({"handshake_failed": 2})).await;
        for device in &devices {
            assert!(found.to_string().contains(&device.id().to_string()), "{found}");
        }

        let mut config = NodeConfig::new("dialed".to_owned(), "depot", [7; 32].into());
        config.bind = SocketAddr::from(([127, 0, 0, 1], ports::free()));
        let depot = json!({"app_id": "depot", "static_peers": [format!("dialed@{}", config.bind)]});
        let _dialed = MeshNode::start(config).await.expect("a device starts");
        api.create("/orgs/acme/formations", &depot).await;
        wait_status(&api, "depot", "incomplete", json!({"handshake_failed": 1})).await;
    });
}

#[test]
fn device_whose_circuit_breaker_is_open_is_reported_until_it_restarts() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let bind = SocketAddr::from(([127, 0, 0, 1], ports::free()));
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let key = STANDARD.encode([7; 32]);
        let peers = [format!("unit@{bind}")];
        let formation = json!({"app_id": "field", "shared_key": key, "static_peers": peers});
        api.create("/orgs/acme/formations", &formation).await;
        let mut config = NodeConfig::new("unit", "field", [7; 32].into());
        config.bind = bind;
        config.state_directory = Some(cluster.directory().join("unit"));
        config.peer_profile =
            PeerProfile::PeatMesh(PeatMesh { pushes: true, ..PeatMesh::default() });
        let device = MeshNode::start(config.clone()).await.expect("the device starts");
        let put = |number: u32| {
            let key = format!("orders:{number}");
            let fields = json!({"n": number});
            let fields = fields.as_object().expect("an object").clone();
            device.write(&Change::Put { key, fields }).expect("the write succeeds");
        };
        put(0);
        let first = format!("{FIELD}/documents/orders:0");
        wait_for("the first document", TIMEOUT, || api.get_json(&first)).await;

        // Each poll counts the unanswered documents as failures.
        cluster.nodes[0].freeze();
        (1..10).for_each(put);
        wait_for("the circuit breaker to open", TIMEOUT, || async {
            if device.status().blocked_peers == 1 {
                Ok(())
            } else {
                Err(device.status().to_string())
            }
        })
        .await;
        cluster.nodes[0].kill();
        cluster.start_all();
        let found =
            wait_status(&api, "field", "incomplete", json!({"device_not_pushing": 1})).await;
        assert_eq!(gap(&found, "device_not_pushing")["device"], device.id().to_string());
        health(&api, "degraded", "stopped sending their writes").await;

        device.stop().await;
        // The previous endpoint may still hold the port.
        config.bind = SocketAddr::new(bind.ip(), 0);
        config.peers = vec![PeerAddress {
            id: endpoint_id(&[7; 32], "peat-gateway"),
            sockets: vec![cluster.nodes[0].mesh_address().parse().expect("an address")],
        }];
        let _restarted = MeshNode::start(config).await.expect("the device restarts");
        wait_status(&api, "field", "complete", json!({})).await;
        assert_eq!(api.read(FIELD).await["documents"], 10);
    });
}

#[test]
fn a_formation_whose_port_is_taken_is_reported_until_the_port_is_free() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let taken = UdpSocket::bind(cluster.nodes[0].mesh_address()).expect("the port is free");
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        wait_status(&api, "field", "incomplete", json!({"formation_unavailable": 1})).await;
        drop(taken);
        wait_status(&api, "field", "complete", json!({})).await;
    });
}

//! Documents with long histories, and history retention.

mod long;
mod reads;
mod retention;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use crate::content::replay;
use crate::support::cluster::Cluster;
use crate::support::{deliveries, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(90);
const FORMATION: &str = "/orgs/acme/formations/field";
/// The number of updates after which a test waits for the gateway, so that a history arrives in many messages.
const BURST: usize = 80;

/// A cluster with one formation and a file sink.
struct Fixture {
    cluster: Cluster,
    credentials: Credentials,
    gateway: PeerAddress,
}

impl Fixture {
    /// Starts a cluster, and a peat-mesh 0.6 device that the leader dials.
    async fn start(nodes: usize) -> (Self, MeshNode) {
        let cluster = Cluster::start_relaxed(nodes).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/sinks", &json!({"sink_type": {"File": {"name": "events"}}})).await;
        let bind = ([127, 0, 0, 1], ports::free()).into();
        let formation = json!({"app_id": "field", "static_peers": [format!("writer@{bind}")]});
        api.create("/orgs/acme/formations", &formation).await;
        let response = api.read(&format!("{FORMATION}/credentials")).await;
        let bytes = STANDARD.decode(deliveries::text(&response, "credentials")).expect("base64");
        let sockets = cluster.nodes.iter().map(|node| node.mesh_address().parse());
        let gateway = PeerAddress {
            id: deliveries::text(&response, "gateway_id").parse().expect("an endpoint ID"),
            sockets: sockets.collect::<Result<_, _>>().expect("addresses"),
        };
        let credentials = Credentials::decode(&bytes).expect("credentials");
        let fixture = Self { cluster, credentials, gateway };
        let profile = PeerProfile::PeatMesh(PeatMesh { pushes: true, ..PeatMesh::default() });
        let config = NodeConfig { bind, ..fixture.config("writer", profile) };
        (fixture, MeshNode::start(config).await.expect("the device starts"))
    }

    fn config(&self, name: &str, profile: PeerProfile) -> NodeConfig {
        let config = NodeConfig::new(name, "field", self.credentials.formation_secret().clone());
        NodeConfig { peer_profile: profile, pacing: Pacing::Unlimited, ..config }
    }

    async fn document(&self, key: &str) -> Value {
        self.cluster.any().read(&format!("{FORMATION}/documents/{key}")).await
    }

    /// Returns a document's events in the sink, without redeliveries.
    fn events(&self, key: &str) -> Vec<Value> {
        let mut seen = BTreeSet::new();
        let lines = deliveries::file_lines(&self.cluster.sinks);
        let events = lines.iter().map(|line| serde_json::from_slice::<Value>(line).expect("JSON"));
        events
            .filter(|event| event["document_id"] == key)
            .filter(|event| seen.insert(deliveries::text(event, "event_id")))
            .collect()
    }

    /// Updates documents in bursts, and waits for each burst.
    async fn update(&self, documents: &[(&MeshNode, &str)], readings: Range<usize>) {
        for first in readings.clone().step_by(BURST) {
            for (device, key) in documents {
                for reading in first..readings.end.min(first + BURST) {
                    // Every update also deletes a field and adds another.
                    put(
                        device,
                        key,
                        json!({"reading": reading, format!("slot-{}", reading % 3): reading}),
                    );
                }
            }
            for (device, key) in documents {
                self.wait_in_sync(device, key).await;
            }
        }
    }

    /// Waits until the API and a replay of the sink have the device's version of a document.
    async fn wait_in_sync(&self, device: &MeshNode, key: &str) {
        let path = format!("{FORMATION}/documents/{key}");
        let api = self.cluster.any();
        wait_for(&format!("{key} to be in sync"), TIMEOUT, || async {
            let held = device.document(key).ok_or("the device lacks the document")?;
            let heads: Vec<String> = held.heads.iter().map(ToString::to_string).collect();
            let stored = api.get_json(&path).await?;
            if stored["heads"] != json!(heads) || stored["diverged"] == true {
                return Err(format!("API: {stored}, device: {held:?} {}", device.status()));
            }
            assert_eq!(stored["content"], held.json, "equal heads have equal content");
            match replay(&self.events(key)) {
                replayed if replayed == held.json => Ok(()),
                replayed => Err(format!("sink: {replayed}, device: {}", held.json)),
            }
        })
        .await;
    }

    /// Asserts that the sink has one `change` event for each of the device's changes, and no others.
    fn assert_each_change_delivered_once(&self, device: &MeshNode, key: &str) {
        let events = self.events(key);
        let changes = events.iter().filter(|event| event["kind"] == "change");
        let mut delivered: Vec<String> =
            changes.map(|event| deliveries::text(event, "change_hash")).collect();
        let mut written: Vec<String> =
            device.all_change_hashes(key).iter().map(ToString::to_string).collect();
        delivered.sort();
        written.sort();
        assert_eq!(delivered.len(), written.len(), "{key}");
        assert_eq!(delivered, written, "{key}");
    }
}

fn put(device: &MeshNode, key: &str, content: Value) {
    let Value::Object(fields) = content else { panic!("{content} is not an object") };
    device.write(&Change::Put { key: key.to_owned(), fields }).expect("the write succeeds");
}

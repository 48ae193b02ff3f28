//! Simulated field devices: real QUIC, the stock sync protocol, the pacing of released peat-mesh versions,
//! and a ledger of what each device wrote.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::identity::{self, EndpointId};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, NodeHandle, Pacing};
use serde_json::{Value, json};

use super::api::Api;
use super::{ports, wait_for};

/// The formation that the devices belong to in their organization.
pub const FORMATION: &str = "field";
/// Default and maximum number of writes per second per device.
const WRITES_PER_SECOND: u64 = 400;
/// Number of writes between a writer's pauses.
const WRITES_PER_BURST: usize = 20;

/// The devices of one formation.
pub struct DeviceFleet {
    nodes: Vec<MeshNode>,
    writers: Vec<tokio::task::JoinHandle<()>>,
    ledger: Arc<Mutex<Ledger>>,
    gateway: EndpointId,
    changes: usize,
    documents: usize,
    writes_per_second: u64,
}

/// What was written: hashes per document, in order.
#[derive(Clone, Default)]
pub struct Ledger {
    /// Change hashes in hex by document key.
    pub documents: BTreeMap<String, Vec<String>>,
}

impl Ledger {
    /// Returns the number of changes in all documents.
    pub fn changes(&self) -> usize {
        self.documents.values().map(Vec::len).sum()
    }
}

impl DeviceFleet {
    /// Creates the organization `acme` and its formation, and starts devices that don't write yet.
    pub async fn start(any: &Api, nodes: usize, changes: usize, documents: usize) -> Self {
        Self::start_named(any, "acme", nodes, changes, documents).await
    }

    /// Starts the devices on a non-loopback address.
    pub async fn start_at(
        any: &Api,
        host: &str,
        nodes: usize,
        changes: usize,
        documents: usize,
    ) -> Self {
        Self::start_with(any, host, "acme", nodes, changes, documents, Pacing::Stock).await
    }

    /// Starts devices for the organization `org`. `changes` and `documents` are per device.
    pub async fn start_named(
        any: &Api,
        org: &str,
        nodes: usize,
        changes: usize,
        documents: usize,
    ) -> Self {
        Self::start_with(any, "127.0.0.1", org, nodes, changes, documents, Pacing::Stock).await
    }

    /// Starts one device for [`DeviceFleet::put`] and [`DeviceFleet::delete`].
    pub async fn start_paced(any: &Api, pacing: Pacing) -> Self {
        Self::start_with(any, "127.0.0.1", "acme", 1, 0, 1, pacing).await
    }

    async fn start_with(
        any: &Api,
        host: &str,
        org: &str,
        nodes: usize,
        changes: usize,
        documents: usize,
        pacing: Pacing,
    ) -> Self {
        let host: IpAddr = host.parse().expect("an address");
        let binds: Vec<_> = (0..nodes).map(|_| SocketAddr::new(host, ports::free())).collect();
        let peers: Vec<_> =
            binds.iter().enumerate().map(|(node, bind)| format!("unit-{node}@{bind}")).collect();
        any.create("/orgs", &json!({ "org_id": org, "display_name": org })).await;
        let formation = json!({ "app_id": FORMATION, "static_peers": peers });
        any.create(&format!("/orgs/{org}/formations"), &formation).await;
        let path = format!("/orgs/{org}/formations/{FORMATION}/credentials");
        let response =
            wait_for("credentials", Duration::from_secs(20), || any.get_json(&path)).await;
        let bytes = response["credentials"].as_str().expect("credentials in base64");
        let bytes = STANDARD.decode(bytes).expect("base64");
        let credentials = Credentials::decode(&bytes).expect("credentials");
        let secret = credentials.formation_secret().clone();
        let gateway = identity::endpoint_id(&secret[..], GATEWAY_NAME);
        let mut started = Vec::new();
        for (node, bind) in binds.into_iter().enumerate() {
            let mut config = NodeConfig::new(format!("unit-{node}"), FORMATION, secret.clone());
            config.bind = bind;
            config.pacing = pacing;
            config.batched = node % 2 == 0;
            started.push(MeshNode::start(config).await.expect("a device starts"));
        }
        Self {
            nodes: started,
            writers: Vec::new(),
            ledger: Arc::default(),
            gateway,
            changes,
            documents,
            writes_per_second: WRITES_PER_SECOND,
        }
    }

    /// Slows the writers down if they would otherwise finish in less than this many seconds.
    pub fn spread_writes_over(&mut self, seconds: u64) {
        self.writes_per_second = (self.changes as u64 / seconds).clamp(1, WRITES_PER_SECOND);
    }

    /// Starts the writers.
    pub fn begin_writing(&mut self) {
        let pause = Duration::from_millis(1_000 * WRITES_PER_BURST as u64 / self.writes_per_second);
        for (number, node) in self.nodes.iter().enumerate() {
            let ledger = self.ledger.clone();
            let writer = write(node.handle(), number, self.changes, self.documents, pause, ledger);
            self.writers.push(tokio::spawn(writer));
        }
    }

    /// Writes a document with one field on the first device, without recording it in the ledger.
    pub fn put(&self, key: &str, value: impl Into<Value>) {
        let fields = [("value".to_owned(), value.into())].into_iter().collect();
        self.nodes[0]
            .write(&Change::Put { key: key.to_owned(), fields })
            .expect("the local write succeeds");
    }

    /// Deletes a document on the first device.
    pub fn delete(&self, key: &str) {
        self.nodes[0]
            .write(&Change::Delete { key: key.to_owned(), reason: None })
            .expect("the local write succeeds");
    }

    /// Waits until everything is written; returns the ledger.
    pub async fn finish_writing(&mut self) -> Ledger {
        for writer in self.writers.drain(..) {
            writer.await.expect("a writer doesn't panic");
        }
        self.ledger.lock().expect("no panic under the lock").clone()
    }

    /// Returns the change hashes, by document, that the gateway has acknowledged to any device.
    pub fn acknowledged(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for node in &self.nodes {
            for (document, hashes) in node.handle().acknowledged(&self.gateway) {
                let hashes = hashes.iter().map(ToString::to_string);
                all.entry(document).or_default().extend(hashes);
            }
        }
        all
    }

    /// Stops the devices permanently, like a crash. Their documents are lost.
    pub async fn kill(self) {
        self.writers.iter().for_each(tokio::task::JoinHandle::abort);
        for node in self.nodes {
            drop(node);
        }
    }

    /// Returns the status of all devices, for failure messages.
    pub fn status(&self) -> String {
        self.nodes.iter().map(|node| format!("[{}] ", node.handle().status())).collect()
    }
}

/// The default name under which gateways join meshes.
const GATEWAY_NAME: &str = "peat-gateway";

/// Writes `changes` changes to `documents` documents, round-robin, with a `pause` after each burst.
async fn write(
    node: NodeHandle,
    number: usize,
    changes: usize,
    documents: usize,
    pause: Duration,
    ledger: Arc<Mutex<Ledger>>,
) {
    for step in 0..changes {
        let key = format!("sensors:unit-{number}-{}", step % documents);
        let fields =
            json!({ "reading": step, "unit": number, "place": { "lat": 48.1, "lon": 11.5 } });
        let Value::Object(fields) = fields else { unreachable!("an object was written above") };
        let change = Change::Put { key: key.clone(), fields };
        let hashes = node.write(&change).expect("the local write succeeds");
        assert_eq!(hashes.len(), 1, "one update is one change");
        ledger
            .lock()
            .expect("no panic under the lock")
            .documents
            .entry(key)
            .or_default()
            .push(hashes[0].to_string());
        if step % WRITES_PER_BURST == WRITES_PER_BURST - 1 {
            tokio::time::sleep(pause).await;
        }
    }
}

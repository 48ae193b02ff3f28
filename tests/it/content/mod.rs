//! The content of documents, from devices to the API and the sinks.

mod decoding;
mod device_time;
mod fidelity;
mod lifecycle;
mod relays;
mod soak;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::{Change, History, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use crate::support::cli::{self, CommandOutput, text};
use crate::support::cluster::{Cluster, command};
use crate::support::{self, deliveries, wait_for};

const TIMEOUT: Duration = Duration::from_secs(40);
const FORMATION: &str = "/orgs/acme/formations/field";

/// A gateway with one formation and a file sink.
struct Fixture {
    cluster: Cluster,
    credentials: Credentials,
    credentials_file: PathBuf,
    gateway: PeerAddress,
}

fn with_gateway(test: impl AsyncFnOnce(Fixture)) {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async { test(Fixture::start().await).await });
}

impl Fixture {
    async fn start() -> Self {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/sinks", &json!({"sink_type": {"File": {"name": "events"}}})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let response = api.read(&format!("{FORMATION}/credentials")).await;
        let encoded = deliveries::text(&response, "credentials");
        let credentials_file = cluster.directory().join("credentials");
        std::fs::write(&credentials_file, &encoded).expect("the file is written");
        let credentials =
            Credentials::decode(&STANDARD.decode(encoded).expect("base64")).expect("credentials");
        let gateway = PeerAddress {
            id: deliveries::text(&response, "gateway_id").parse().expect("an endpoint ID"),
            sockets: vec![cluster.nodes[0].mesh_address().parse().expect("an address")],
        };
        Self { cluster, credentials, credentials_file, gateway }
    }

    /// Starts a device in this process. It has the documents of an earlier device of that name.
    async fn device(&self, name: &str, peers: &[&PeerAddress]) -> MeshNode {
        let mut config =
            NodeConfig::new(name, "field", self.credentials.formation_secret().clone());
        config.peers = peers.iter().copied().cloned().collect();
        config.state_directory = Some(self.cluster.directory().join(name));
        config.pacing = Pacing::Unlimited;
        config.history = History::OneChange;
        config.writes_after_tombstone = true;
        MeshNode::start(config).await.expect("the device starts")
    }

    /// Starts `mesh-node --stdin`.
    fn mesh_node(&self, options: &[&str]) -> MeshNodeProcess {
        let peer = format!("{}@{}", self.gateway.id, self.gateway.sockets[0]);
        let mut command = command();
        command.args(["mesh-node", "--name", "unit", "--stdin", "--peer", &peer]);
        command.args(["--credentials", text(&self.credentials_file)]).args(options);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        MeshNodeProcess(command.spawn().expect("mesh-node starts"))
    }

    /// Runs a command for `acme`, with JSON output.
    fn run(&self, line: &str) -> CommandOutput {
        let line = format!("{line} --org acme --url {} -o json", self.cluster.nodes[0].url());
        cli::run(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn ok(&self, line: &str) -> Value {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        serde_json::from_str(&output.stdout).unwrap_or_default()
    }

    /// Waits until the text of a response contains `part`.
    async fn wait_text(&self, path: &str, part: &str) {
        wait_for(&format!("{part} in {path}"), TIMEOUT, || async {
            let body = self.cluster.any().get(path).await?.body;
            if body.contains(part) { Ok(()) } else { Err(body) }
        })
        .await;
    }

    async fn document(&self, key: &str) -> Result<Value, String> {
        self.cluster.any().get_json(&format!("{FORMATION}/documents/{key}")).await
    }

    fn sink_lines(&self) -> Vec<String> {
        let lines = deliveries::file_lines(&self.cluster.sinks);
        lines.iter().map(|line| String::from_utf8_lossy(line).into_owned()).collect()
    }

    fn events(&self, key: &str) -> Vec<Value> {
        let lines = self.sink_lines();
        // The last line may be incomplete.
        let events = lines.iter().map_while(|line| serde_json::from_str::<Value>(line).ok());
        events.filter(|event| event["document_id"] == key).collect()
    }

    /// Checks that the API and a replay of the sink both have `content`, which is null if deleted.
    async fn check(&self, key: &str, content: &Value, diverged: bool) -> Result<(), String> {
        let document = self.document(key).await?;
        let events = self.events(key);
        let last_diverged = events.last().is_some_and(|event| event["diverged"] == true);
        let in_api = document["content"] == *content && (document["diverged"] == true) == diverged;
        if in_api && replay(&events) == *content && last_diverged == diverged {
            return Ok(());
        }
        Err(format!("API: {document}, sink: {}", Value::from(events)))
    }

    async fn wait_content(&self, key: &str, content: &Value) {
        wait_for(&format!("{key} = {content}"), TIMEOUT, || self.check(key, content, false)).await;
    }

    /// Waits until the gateway has processed what a device offers when it connects.
    async fn wait_offers(&self, device: &MeshNode, marker: &str) {
        // The first marker may overtake the offers, because each travels on its own stream.
        for round in 0..2 {
            let key = format!("sensors:{marker}-{round}");
            put(device, &key, "marker");
            self.wait_content(&key, &json!({"v": "marker"})).await;
        }
    }
}

/// A `mesh-node` process, killed on drop.
struct MeshNodeProcess(Child);

impl MeshNodeProcess {
    fn write(&mut self, line: impl std::fmt::Display) {
        let stdin = self.0.stdin.as_mut().expect("stdin is piped");
        stdin.write_all(format!("{line}\n").as_bytes()).expect("mesh-node reads its input");
    }
}

impl Drop for MeshNodeProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

fn put(device: &MeshNode, key: &str, value: &str) {
    put_fields(device, key, &json!({"v": value}));
}

fn put_fields(device: &MeshNode, key: &str, fields: &Value) {
    let fields = fields.as_object().expect("an object").clone();
    device.write(&Change::Put { key: key.to_owned(), fields }).expect("the write succeeds");
}

async fn wait_value(device: &MeshNode, key: &str, value: &str) {
    wait_for(&format!("{key} = {value} on a device"), TIMEOUT, || async {
        let held = device.document(key).map(|document| document.json);
        if held == Some(json!({"v": value})) { Ok(()) } else { Err(held) }
    })
    .await;
}

/// Rebuilds a document without nested objects from its events, as a consumer would.
pub fn replay(events: &[Value]) -> Value {
    let mut document = Value::Null;
    for event in events {
        match event["kind"].as_str() {
            Some("snapshot") => document = event["patches"].clone(),
            Some("tombstone") => document = Value::Null,
            _ => {
                for patch in event["patches"].as_array().expect("a change has a list of patches") {
                    match (patch["action"].as_str(), patch["path"][0].as_str()) {
                        (Some("put"), None) => document = patch["value"].clone(),
                        (Some("put"), Some(key)) => document[key] = patch["value"].clone(),
                        (Some("delete"), Some(key)) => {
                            document.as_object_mut().expect("an object").remove(key);
                        }
                        (Some("conflict"), _) => {}
                        _ => panic!("unexpected patch {patch}"),
                    }
                }
            }
        }
    }
    document
}

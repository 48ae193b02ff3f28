//! The API and a consumer that replays a sink both end up with what the devices have.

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
        let (document, events) = (self.document(key).await?, self.events(key));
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
    let fields = [("v".to_owned(), value.into())].into_iter().collect();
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

#[test]
fn numbers_in_json_text_arrive_exactly_as_written() {
    const NUMBERS: [&str; 4] =
        ["123456789012345678901234567890", "-0.12345678901234567890123456789", "1.10", "1E+2"];
    fn assert_exact(source: &str, text: &str) {
        for number in NUMBERS {
            assert!(text.contains(number), "{source} lacks {number}: {text}");
        }
    }
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        let api = fixture.cluster.any();
        let content = format!(r#"{{"n": [{}]}}"#, NUMBERS.join(", "));
        // The first arrives as a change, the second as a snapshot.
        let keys = ["routes:r", "tracks:t"];
        for key in keys {
            device.write(format!(r#"{{"key": "{key}", "json": {content}}}"#));
            fixture.wait_content(key, &serde_json::from_str(&content).expect("JSON")).await;
        }
        // The node keeps running after the end of its input.
        drop(device.0.stdin.take());

        let from_snapshot = json!({"sink_type": {"File": {"name": "late"}}, "start": "snapshot"});
        api.create("/orgs/acme/sinks", &from_snapshot).await;
        let lines = wait_for("both sinks", TIMEOUT, || async {
            let lines = fixture.sink_lines();
            if lines.len() >= 2 * keys.len() { Ok(lines) } else { Err(lines) }
        })
        .await;
        lines.iter().for_each(|line| assert_exact("a sink", line));

        let url = fixture.cluster.nodes[0].url();
        let run = |line: &str| {
            let line = format!("{line} --org acme --url {url} -o json");
            let CommandOutput { code, stdout, stderr } =
                cli::run(&line.split(' ').collect::<Vec<_>>());
            assert_eq!(code, 0, "{line}: {stderr}");
            assert_exact(&line, &stdout);
        };
        for key in keys {
            for route in ["", "/changes"] {
                let path = format!("{FORMATION}/documents/{key}{route}");
                assert_exact(&path, &api.get(&path).await.expect("a response").body);
            }
            for verb in ["get", "changes"] {
                run(&format!("document {verb} field {key}"));
            }
            let path = format!("{FORMATION}/documents/{key}?fields=true");
            let body = api.get(&path).await.expect("a response").body;
            assert_exact(&path, body.split_once(r#""fields":"#).expect("fields").1);
        }
        let journal = api.get("/orgs/acme/journal").await.expect("a response");
        assert_exact("the journal", &journal.body);
        run("journal tail");
        assert_eq!(device.0.try_wait().expect("a status"), None);
    });
}

#[test]
fn mesh_node_exits_at_an_invalid_line_and_names_it() {
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        device.write("{\"key\":\"a:1\",\"fields\":{}}\n\n{\"key\":\"a\",\"fields\":{}}");
        let stderr = std::io::read_to_string(device.0.stderr.take().expect("stderr is piped"));
        let stderr = stderr.expect("text");
        assert!(stderr.contains("line 3") && stderr.contains("<collection>:<id>"), "{stderr}");
        assert_eq!(device.0.wait().expect("a status").code(), Some(2));
    });
}

#[test]
fn both_sides_of_a_conflict_reach_the_sink() {
    const KEY: &str = "orders:o";
    with_gateway(async |fixture| {
        let a = fixture.device("a", &[]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "base");
        wait_value(&b, KEY, "base").await;
        b.stop().await;
        a.stop().await;

        // The second write has the higher operation counter, so it wins against b's.
        let a = fixture.device("a", &[&fixture.gateway]).await;
        put(&a, KEY, "first");
        put(&a, KEY, "winner");
        fixture.wait_content(KEY, &json!({"v": "winner"})).await;
        let b = fixture.device("b", &[&fixture.gateway]).await;
        put(&b, KEY, "loser");
        let conflict = json!([{"action": "conflict", "path": ["v"], "value": "loser"}]);
        wait_for("the conflict patch", TIMEOUT, || async {
            let events = fixture.events(KEY);
            if events.iter().any(|event| event["patches"] == conflict) {
                Ok(())
            } else {
                Err(events)
            }
        })
        .await;
        fixture.wait_content(KEY, &json!({"v": "winner"})).await;
    });
}

#[test]
fn a_returning_device_does_not_roll_a_document_back() {
    const KEY: &str = "cells:alpha";
    with_gateway(async |fixture| {
        let new = json!({"v": "NEW"});
        let a = fixture.device("a", &[&fixture.gateway]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "OLD");
        fixture.wait_content(KEY, &json!({"v": "OLD"})).await;
        wait_value(&b, KEY, "OLD").await;
        b.stop().await;
        put(&a, KEY, "NEW");
        fixture.wait_content(KEY, &new).await;

        let b = fixture.device("b", &[&fixture.gateway]).await;
        fixture.wait_offers(&b, "b").await;
        assert_eq!(fixture.check(KEY, &new, false).await, Ok(()));

        b.stop().await;
        a.stop().await;
        let a = fixture.device("a", &[&fixture.gateway]).await;
        fixture.wait_offers(&a, "a").await;
        assert_eq!(fixture.check(KEY, &new, false).await, Ok(()));
        let events = fixture.events(KEY);
        assert!(events.iter().all(|event| event["received_from"].is_string()), "{events:?}");
    });
}

#[test]
fn an_unknown_version_marks_a_document_diverged_until_the_devices_agree() {
    const KEY: &str = "cells:alpha";
    with_gateway(async |fixture| {
        let (old, new) = (json!({"v": "OLD"}), json!({"v": "NEW"}));
        let a = fixture.device("a", &[]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "OLD");
        wait_value(&b, KEY, "OLD").await;
        b.stop().await;
        put(&a, KEY, "NEW");
        a.stop().await;
        let a = fixture.device("a", &[&fixture.gateway]).await;
        fixture.wait_content(KEY, &new).await;

        let b = fixture.device("b", &[&fixture.gateway]).await;
        wait_for("the diverged mark", TIMEOUT, || fixture.check(KEY, &new, true)).await;
        let document = fixture.document(KEY).await.expect("the document");
        let event = fixture.events(KEY).pop().expect("an event");
        assert_eq!(event["kind"], "snapshot");
        for versions in [&document["versions"], &event["versions"]] {
            let versions = versions.as_array().expect("versions");
            assert_eq!(versions.len(), 2, "{versions:?}");
            for (content, current, name, id) in
                [(&new, true, "a", a.id()), (&old, false, "b", b.id())]
            {
                let version = versions.iter().find(|version| version["content"] == *content);
                let version = version.unwrap_or_else(|| panic!("no {content} in {versions:?}"));
                assert_eq!(version["current"], current);
                // A device without a certificate may be known only by its key.
                let held_by = &version["held_by"];
                assert!(
                    *held_by == json!([name]) || *held_by == json!([id.to_string()]),
                    "{version}"
                );
            }
        }

        b.stop().await;
        let b = fixture.device("b", &[&fixture.gateway, &a.address()]).await;
        wait_value(&b, KEY, "NEW").await;
        fixture.wait_content(KEY, &new).await;
    });
}

#[test]
fn a_document_deleted_without_a_tombstone_and_re_created_has_its_new_content() {
    const KEY: &str = "commands:c0";
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        for step in 0..3 {
            let fields = json!({"v": step, "only_before": true});
            device.write(json!({"key": KEY, "fields": fields}));
            fixture.wait_content(KEY, &fields).await;
        }
        device.write(json!({"key": KEY, "delete": "local"}));
        device.write(json!({"key": KEY, "fields": {"v": "NEW"}}));
        fixture.wait_content(KEY, &json!({"v": "NEW"})).await;
        assert_eq!(fixture.events(KEY).pop().expect("an event")["kind"], "snapshot");
        // The new history continues.
        device.write(json!({"key": KEY, "fields": {"v": "NEWER"}}));
        fixture.wait_content(KEY, &json!({"v": "NEWER"})).await;
    });
}

#[test]
fn the_last_write_wins_when_every_write_starts_a_fresh_history() {
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&["--history", "fresh"]);
        let keys = ["acks:0", "acks:1", "acks:2", "nodes:0", "nodes:1", "nodes:2"];
        for step in 0..5 {
            let fields = json!({"v": step});
            for key in keys {
                device.write(json!({"key": key, "fields": fields}));
            }
            for key in keys {
                fixture.wait_content(key, &fields).await;
            }
        }
        for key in keys {
            assert_eq!(fixture.document(key).await.expect("the document")["changes"], 1, "{key}");
        }
    });
}

#[test]
fn a_document_written_again_after_its_tombstone_arrives() {
    const KEY: &str = "alerts:x";
    with_gateway(async |fixture| {
        let mut device = fixture.device("a", &[&fixture.gateway]).await;
        for value in ["first", "second", "third"] {
            let content = json!({"v": value});
            put(&device, KEY, value);
            fixture.wait_content(KEY, &content).await;
            // On a new connection the device sends the previous tombstone again.
            device.set_online(false).await.expect("the device goes offline");
            device.set_online(true).await.expect("the device returns");
            fixture.wait_offers(&device, value).await;
            assert_eq!(fixture.check(KEY, &content, false).await, Ok(()));

            let delete = Change::Delete { key: KEY.to_owned(), reason: None };
            device.write(&delete).expect("the deletion succeeds");
            fixture.wait_content(KEY, &Value::Null).await;
        }
    });
}

//! A consumer of the `state` payload, and devices that write every kind of document for it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::node::{Change, History, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use super::{Fixture, TIMEOUT};
use crate::support::deliveries::text;
use crate::support::{ports, wait_for};

/// The content of each document that isn't deleted, by `<formation>/<document>`.
pub(super) type Table = BTreeMap<String, Value>;

/// Keeps the last `after` of each document. Asserts that duplicates are identical, and that each event's `op` and
/// `before` follow from the document's previous event.
pub(super) fn follow_chains(events: &[Value]) -> Table {
    let mut seen = BTreeMap::new();
    let mut latest: BTreeMap<String, &Value> = BTreeMap::new();
    for event in events {
        if let Some(first) = seen.insert(text(event, "event_id"), event) {
            assert_eq!(first, event, "a duplicate differs from the original");
            continue;
        }
        let previous = latest.insert(key(event), event).unwrap_or(&Value::Null);
        let [position, previous_position] =
            [event, previous].map(|event| event["document_sequence"].as_u64().unwrap_or(0));
        assert!(position >= previous_position, "{event} is older than {previous}");
        let op = match (event["before"].is_null(), event["after"].is_null()) {
            (true, false) if event["op"] == "snapshot" => continue,
            // A catch-up reports a deletion without the content.
            (true, true) if event["op"] == "delete" => continue,
            (_, true) => "delete",
            (true, false) => "create",
            (false, false) => "update",
        };
        assert_eq!(event["op"], op, "{event}");
        assert_eq!(event["before"], previous["after"], "{event} after {previous}");
        assert_eq!(position, previous_position + 1, "a gap between {previous} and {event}");
    }
    last_afters(latest.into_values())
}

/// Keeps the last `after` of each document, without deduplicating or checking anything.
pub(super) fn last_afters<'a>(events: impl IntoIterator<Item = &'a Value>) -> Table {
    let mut table: Table =
        events.into_iter().map(|event| (key(event), event["after"].clone())).collect();
    table.retain(|_, content| !content.is_null());
    table
}

fn key(event: &Value) -> String {
    format!("{}/{}", text(event, "app_id"), text(event, "document_id"))
}

/// Parses event bodies.
pub(super) fn parsed(bodies: &[Vec<u8>]) -> Vec<Value> {
    bodies.iter().map(|body| serde_json::from_slice(body).expect("an event is JSON")).collect()
}

/// Creates a formation with devices that can re-create deleted documents, and that aren't connected to each other.
pub(super) async fn start_devices<const COUNT: usize>(
    fixture: &Fixture,
    app: &str,
) -> [MeshNode; COUNT] {
    let binds = [(); COUNT].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::free())));
    let name = |bind: &SocketAddr| format!("unit-{}", bind.port());
    let peers: Vec<_> = binds.iter().map(|bind| format!("{}@{bind}", name(bind))).collect();
    let formation = json!({ "app_id": app, "static_peers": peers });
    fixture.any.create("/orgs/acme/formations", &formation).await;
    let response = fixture.any.read(&format!("/orgs/acme/formations/{app}/credentials")).await;
    let bytes = STANDARD.decode(text(&response, "credentials")).expect("base64");
    let credentials = Credentials::decode(&bytes).expect("credentials");
    let mut devices = Vec::new();
    for bind in binds {
        let mut config = NodeConfig::new(name(&bind), app, credentials.formation_secret().clone());
        config.bind = bind;
        config.pacing = Pacing::Unlimited;
        config.history = History::OneChange;
        config.writes_after_tombstone = true;
        devices.push(MeshNode::start(config).await.expect("the device starts"));
    }
    devices.try_into().unwrap_or_else(|_| unreachable!("each address has a device"))
}

/// Replaces a document's fields, or deletes the document if `content` is null.
pub(super) fn write(device: &MeshNode, key: &str, content: &Value) {
    let key = key.to_owned();
    let change = match content.as_object() {
        Some(fields) => Change::Put { key, fields: fields.clone() },
        None => Change::Delete { key, reason: None },
    };
    device.write(&change).expect("the local write succeeds");
}

/// Waits until the document API returns this content, which is null for a deleted document.
pub(super) async fn wait_content(fixture: &Fixture, app: &str, key: &str, content: &Value) {
    let path = format!("/orgs/acme/formations/{app}/documents/{key}");
    wait_for(&format!("{path} to be {content}"), TIMEOUT, || async {
        let document = fixture.any.get_json(&path).await?;
        if document["content"] == *content { Ok(()) } else { Err(document.to_string()) }
    })
    .await;
}

/// Waits until a sink has delivered the whole journal.
pub(super) async fn wait_delivered(fixture: &Fixture, sink: &str) {
    let is_done = |status: &Value| {
        status["behind_events"] == 0
            && status["dead_letters"] == 0
            && status["catching_up"] == false
    };
    fixture.until(sink, "status", is_done).await;
}

/// Kills the leader, and restarts it once another node has taken over.
pub(super) async fn fail_over(fixture: &mut Fixture) {
    let leader = fixture.cluster.leader().await;
    fixture.cluster.nodes[leader].kill();
    fixture.cluster.leader().await;
    fixture.cluster.start_all();
    fixture.cluster.wait_ready().await;
}

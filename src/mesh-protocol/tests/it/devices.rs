//! Tests simulated devices that imitate peat-protocol.

use std::time::Duration;

use crate::support::nodes::{SECRET, config, converged, pair, put};
use crate::support::raw::{self, Inbox, document, message};
use crate::support::wait::until;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use iroh::Endpoint;
use iroh::endpoint::{Connection, ConnectionError};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::MeshEndpoint;
use peat_gateway_mesh::handshake;
use peat_gateway_mesh::identity::{SecretKey, endpoint_id, endpoint_secret};
use peat_gateway_mesh::node::profile::{PeatProtocol, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

fn settings(peers: &[&Endpoint], profile: PeatProtocol) -> NodeConfig {
    let mut settings = config("device");
    settings.peer_profile = PeerProfile::PeatProtocol(profile);
    settings.peers = peers.iter().map(|peer| raw::address(peer)).collect();
    settings
}

/// Starts a device that dials these peers.
async fn device(peers: &[&Endpoint], profile: PeatProtocol) -> MeshNode {
    MeshNode::start(settings(peers, profile)).await.unwrap()
}

/// Returns the state directory of a device that has written a document.
async fn state_with(key: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let mut settings = config("device");
    settings.state_directory = Some(directory.path().to_owned());
    let node = MeshNode::start(settings).await.unwrap();
    put(&node, key, json!({"value": 1}));
    node.stop().await;
    directory
}

/// Opens an endpoint whose ID is lower or higher than the device's.
async fn endpoint_beside_device(is_lower: bool) -> Endpoint {
    let device = endpoint_id(&SECRET, "device");
    let is_right = |secret: &[u8; 32]| {
        (SecretKey::from_bytes(secret).public().as_bytes() < device.as_bytes()) == is_lower
    };
    let secret = (0..=u8::MAX).map(|byte| [byte; 32]).find(is_right).unwrap();
    raw::endpoint(secret, 100).await
}

/// Authenticates on a dialed connection.
async fn authenticate(connection: &Connection) {
    let (mut send, mut receive) = connection.open_bi().await.unwrap();
    handshake::connect(&mut send, &mut receive, &raw::key(), Dialect::Named).await.unwrap();
}

async fn close_code(connection: &Connection) -> u64 {
    match timeout(TEST_TIMEOUT, connection.closed()).await.unwrap() {
        ConnectionError::ApplicationClosed(close) => close.error_code.into_inner(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn peat_protocol_device_syncs_with_a_gentle_device() {
    // The peat-protocol device has to dial, because a gentle device doesn't dial in its dialect.
    let (first, second) = pair(|config| {
        if config.node_name == "node-b" {
            config.peer_profile = PeerProfile::PeatProtocol(PeatProtocol::default());
        }
    })
    .await;
    for (node, name) in [(&first, "a"), (&second, "b")] {
        for number in 0..3 {
            put(node, &format!("sensors:{name}"), json!({"reading": number}));
            put(node, &format!("platforms:{name}"), json!({"position": [number, 2]}));
        }
    }
    let documents = converged(&first, &second).await;
    assert_eq!(documents.len(), 4, "{documents:?}");
    put(&second, "sensors:b", json!({"reading": 3}));
    let documents = converged(&first, &second).await;
    assert_eq!(documents["sensors:b"].json, json!({"reading": 3}));
    assert_eq!(first.status().malformed + second.status().malformed, 0);
    first.stop().await;
    second.stop().await;
}

#[tokio::test]
async fn handshake_in_another_dialect_blocks_all_other_peers() {
    let device = device(&[], PeatProtocol::default()).await;
    let outsider = raw::endpoint([1; 32], 100).await;
    let foreign = raw::connect(&outsider, &device.address()).await;
    let (mut send, _receive) = foreign.open_bi().await.unwrap();
    send.write_all(&[1]).await.unwrap();

    let loopback = ([127, 0, 0, 1], 0).into();
    let member = MeshEndpoint::bind(endpoint_secret(&SECRET, "member"), loopback).await.unwrap();
    let address = device.address();
    let key = raw::key();
    let mut connecting = Box::pin(member.connect(&address, &key, Dialect::Named));
    assert!(timeout(Duration::from_secs(2), &mut connecting).await.is_err());
    foreign.close(0_u32.into(), b"");
    timeout(TEST_TIMEOUT, connecting).await.unwrap().unwrap();
}

#[tokio::test]
async fn duplicate_connection_resolves_to_the_one_dialed_by_the_lower_endpoint_id() {
    for is_lower in [true, false] {
        let peer = endpoint_beside_device(is_lower).await;
        let device = device(&[&peer], PeatProtocol::default()).await;
        let theirs = raw::accept(&peer).await;
        let ours = raw::connect(&peer, &device.address()).await;
        if is_lower {
            assert_eq!(close_code(&theirs).await, 102);
            authenticate(&ours).await;
        } else {
            assert_eq!(close_code(&ours).await, 103);
        }
        let inbox = Inbox::of(if is_lower { &ours } else { &theirs });
        put(&device, "docs:1", json!({"value": 1}));
        inbox.until("docs:1", 1).await;
    }
}

#[tokio::test]
async fn device_redials_after_a_close_and_closes_old_connections() {
    let peer = raw::endpoint([1; 32], 100).await;
    let connection_age_max = Duration::from_secs(2);
    let profile = PeatProtocol { connection_age_max, ..PeatProtocol::default() };
    let device = device(&[&peer], profile).await;
    let first = timeout(TEST_TIMEOUT, raw::accept(&peer)).await.unwrap();
    first.close(7_u32.into(), b"");
    let second = timeout(TEST_TIMEOUT, raw::accept(&peer)).await.unwrap();
    assert_eq!(close_code(&second).await, 0);
    timeout(TEST_TIMEOUT, raw::accept(&peer)).await.unwrap();
    device.stop().await;
}

/// Returns the number of distinct messages received about a document. Each new state produces one.
fn states(inbox: &Inbox, key: &str) -> usize {
    let payloads: std::collections::HashSet<_> =
        inbox.about(key).into_iter().map(|frame| frame.payload).collect();
    payloads.len()
}

#[tokio::test]
async fn a_change_shortly_after_a_push_is_not_pushed_but_goes_out_in_a_batch() {
    for batches_changes in [false, true] {
        let peer = raw::endpoint([1; 32], 1000).await;
        let profile = PeatProtocol { batches_changes, ..PeatProtocol::default() };
        let state = state_with("beacons:old").await;
        let mut settings = settings(&[&peer], profile);
        settings.state_directory = Some(state.path().to_owned());
        let device = MeshNode::start(settings).await.unwrap();
        let connection = raw::accept(&peer).await;
        let inbox = Inbox::of(&connection);
        // A new peer gets everything twice.
        inbox.until("beacons:old", 2).await;
        put(&device, "docs:1", json!({"value": 1}));
        inbox.until("docs:1", 1).await;
        put(&device, "docs:1", json!({"value": 2}));
        if batches_changes {
            until("a batch", async || states(&inbox, "docs:1"), |states| *states == 2).await;
            continue;
        }
        put(&device, "docs:2", json!({"value": 1}));
        inbox.until("docs:2", 1).await;
        assert_eq!(states(&inbox, "docs:1"), 1);
        let write = async || {
            put(&device, "docs:1", json!({"value": 3}));
            states(&inbox, "docs:1")
        };
        until("a later push", write, |states| *states == 2).await;
    }
}

#[tokio::test]
async fn received_document_is_pushed_to_all_peers_including_the_sender() {
    let peers = [raw::endpoint([1; 32], 1000).await, raw::endpoint([2; 32], 1000).await];
    let device = device(&[&peers[0], &peers[1]], PeatProtocol::default()).await;
    let connections = [raw::accept(&peers[0]).await, raw::accept(&peers[1]).await];
    let inboxes = connections.each_ref().map(Inbox::of);
    until("linking", async || device.connected_peers().len(), |peers| *peers == 2).await;
    raw::send(&connections[0], &message("docs:1", &mut document(1))).await;
    // One of the two frames is the reply to the sender.
    inboxes[0].until("docs:1", 2).await;
    inboxes[1].until("docs:1", 1).await;
}

#[tokio::test]
async fn device_can_send_before_it_authenticates() {
    let peer = raw::endpoint([1; 32], 100).await;
    let state = state_with("docs:1").await;
    let profile = PeatProtocol { speaks_early: true, ..PeatProtocol::default() };
    let mut settings = settings(&[&peer], profile);
    settings.state_directory = Some(state.path().to_owned());
    let _device = MeshNode::start(settings).await.unwrap();
    let connection = peer.accept().await.unwrap().await.unwrap();
    let inbox = Inbox::of(&connection);
    inbox.until("docs:1", 1).await;
}

#[tokio::test]
async fn documents_can_be_wrapped_as_its_document_api_does() {
    let profile = PeatProtocol { wraps_documents: true, ..PeatProtocol::default() };
    let device = device(&[], profile).await;
    put(&device, "docs:1", json!({"value": 1}));
    let data = |json: &Value| -> Value {
        let bytes = STANDARD.decode(json["data"].as_str().unwrap()).unwrap();
        serde_json::from_slice(&bytes).unwrap()
    };
    let written = device.document("docs:1").unwrap().json;
    assert_eq!(written.as_object().unwrap().len(), 1);
    assert_eq!(data(&written)["id"], "1");
    assert_eq!(data(&written)["fields"], json!({"value": 1}));
    let delete = Change::SoftDelete { key: "docs:1".to_owned(), reason: "old".to_owned() };
    device.write(&delete).unwrap();
    let deleted = device.document("docs:1").unwrap().json;
    assert_eq!(deleted["_deleted"], true);
    assert_eq!(data(&deleted)["fields"], json!({"value": 1}));
}

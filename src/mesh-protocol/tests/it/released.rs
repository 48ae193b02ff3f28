//! Tests simulated devices that imitate peat-mesh 0.6.

use std::time::Duration;

use crate::support::nodes::{SECRET, config, converged, pair, put};
use crate::support::raw::{self, Inbox, document, message, snapshot};
use crate::support::wait::until;
use iroh::Endpoint;
use iroh::endpoint::Connection;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{CLOSE_AUTH_FAILED, LinkError, MeshEndpoint, PeerAddress};
use peat_gateway_mesh::identity::endpoint_secret;
use peat_gateway_mesh::negentropy;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile, RELEASED_STREAMS_MAX};
use peat_gateway_mesh::node::{Change, MeshNode, Pacing};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

/// Starts a peat-mesh 0.6 device that doesn't require raw peers to authenticate.
async fn keyless(change: impl FnOnce(&mut PeatMesh)) -> MeshNode {
    let mut profile = PeatMesh { dialect: Dialect::Keyless, ..PeatMesh::default() };
    change(&mut profile);
    let mut config = config("node-a");
    config.peer_profile = PeerProfile::PeatMesh(profile);
    config.pacing = Pacing::Unlimited;
    MeshNode::start(config).await.unwrap()
}

fn delete(key: &str) -> Change {
    Change::Delete { key: key.to_owned(), reason: None }
}

#[tokio::test]
async fn peat_mesh_devices_sync_with_each_other_and_with_gentle_devices() {
    let published = PeerProfile::PeatMesh(PeatMesh::default());
    for profile in
        [[published; 2], [PeerProfile::Gentle, published], [published, PeerProfile::Gentle]]
    {
        let (first, second) = pair(|config| {
            config.pacing = Pacing::Unlimited;
            config.peer_profile = profile[usize::from(config.node_name == "node-b")];
        })
        .await;
        for number in 0..3 {
            for (node, name) in [(&first, "a"), (&second, "b")] {
                put(node, &format!("sensors:{name}"), json!({"reading": number}));
                put(node, &format!("platforms:{name}"), json!({"position": [number, 2]}));
                put(node, &format!("messages:{name}-{number}"), json!({"text": "hi"}));
            }
        }
        converged(&first, &second).await;
        first.write(&delete("messages:a-0")).unwrap();
        let documents = converged(&first, &second).await;
        assert_eq!(documents.len(), 9, "{profile:?}: {documents:?}");
        for name in ["a", "b"] {
            assert_eq!(documents[&format!("sensors:{name}")].json, json!({"reading": 2}));
            assert_eq!(documents[&format!("platforms:{name}")].json, json!({"position": [2, 2]}));
        }
        assert_eq!(first.status().malformed + second.status().malformed, 0);
        first.stop().await;
        second.stop().await;
    }
}

/// Sends sync messages about `count` documents, and reports how many were sent so far.
fn send_requests(connection: &Connection, count: usize) -> watch::Receiver<usize> {
    let (sent, progress) = watch::channel(0);
    let connection = connection.clone();
    tokio::spawn(async move {
        for number in 0..count {
            let request = message(&format!("docs:{number}"), &mut document(1));
            raw::send(&connection, &request).await;
            sent.send_replace(number + 1);
        }
    });
    progress
}

#[tokio::test]
async fn peer_that_reads_no_replies_blocks_after_a_hundred_requests() {
    const REPLIES_MAX: u32 = 10;
    const REQUESTS: usize = 300;
    let node = keyless(|_| {}).await;
    let peer = raw::endpoint([1; 32], REPLIES_MAX).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let mut requests_sent = send_requests(&connection, REQUESTS);
    until("sending", async || *requests_sent.borrow() as u32, |sent| *sent >= RELEASED_STREAMS_MAX)
        .await;
    while timeout(Duration::from_secs(2), requests_sent.changed()).await.is_ok() {}
    // The device also opens streams of its own, which use up slots for replies.
    let sent_max = RELEASED_STREAMS_MAX + REPLIES_MAX;
    let stopped_at = *requests_sent.borrow() as u32;
    assert!((RELEASED_STREAMS_MAX..=sent_max).contains(&stopped_at), "{stopped_at} requests");
    // Reading the replies unblocks the remaining requests.
    let inbox = Inbox::of(&connection);
    let last = format!("docs:{}", REQUESTS - 1);
    inbox.until(&last, 1).await;
    until("storing", async || node.documents().len(), |count| *count == REQUESTS).await;
}

#[tokio::test]
async fn only_the_first_frame_of_a_stream_is_read() {
    let node = keyless(|_| {}).await;
    let peer = raw::endpoint([1; 32], 100).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    for key in ["beacons:1", "beacons:2"] {
        send.write_all(&snapshot(key, &mut document(1)).encode().unwrap()).await.unwrap();
    }
    timeout(Duration::from_secs(20), send.stopped()).await.unwrap().unwrap();
    raw::send(&connection, &snapshot("beacons:3", &mut document(1))).await;
    let keys = async || node.documents().into_keys().collect::<Vec<_>>();
    let keys = until("a later stream", keys, |keys| keys.len() >= 2).await;
    assert_eq!(keys, ["beacons:1", "beacons:3"]);
}

#[tokio::test]
async fn every_snapshot_is_stored_again_and_bytes_are_counted() {
    let node = keyless(|_| {}).await;
    let peer = raw::endpoint([1; 32], 100).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let frame = snapshot("beacons:1", &mut document(1));
    for _ in 0..3 {
        raw::send(&connection, &frame).await;
    }
    let status = until("storing", async || node.status(), |status| status.stored == 3).await;
    assert_eq!(status.bytes_received, 3 * frame.encode().unwrap().len() as u64);
    // The device sends the document itself at its next poll.
    until("a poll", async || node.status(), |status| status.bytes_sent > 0).await;
}

#[tokio::test]
async fn full_sync_request_returns_one_batch() {
    let node = keyless(|_| {}).await;
    for number in 0..300 {
        let collection = if number % 2 == 0 { "beacons" } else { "docs" };
        put(&node, &format!("{collection}:{number}"), json!({"number": number}));
    }
    let peer = raw::endpoint([1; 32], 1000).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let inbox = Inbox::of(&connection);
    raw::send(&connection, &negentropy::empty_init()).await;
    let batches =
        until("a response", async || inbox.batches(), |batches| !batches.is_empty()).await;
    assert_eq!(batches, [300]);
}

#[tokio::test]
async fn snapshots_revive_deleted_documents_and_sync_messages_do_not() {
    let node = keyless(|_| {}).await;
    let peer = raw::endpoint([1; 32], 100).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let keys = ["tracks:1", "docs:1"];
    for key in keys {
        put(&node, key, json!({"value": 1}));
        node.write(&delete(key)).unwrap();
    }
    raw::send(&connection, &message("docs:1", &mut document(2))).await;
    raw::send(&connection, &snapshot("tracks:1", &mut document(2))).await;
    let documents = async || node.documents();
    let documents = until("revival", documents, |documents| !documents.is_empty()).await;
    assert_eq!(documents.into_keys().collect::<Vec<_>>(), ["tracks:1"]);
    assert_eq!(node.tombstones().len(), 2);
}

#[tokio::test]
async fn peer_that_never_replies_gets_no_more_offers() {
    let node = keyless(|_| {}).await;
    for number in 0..5 {
        put(&node, &format!("docs:{number}"), json!({"number": number}));
    }
    let peer = raw::endpoint([1; 32], 1000).await;
    let connection = raw::connect(&peer, &node.address()).await;
    let inbox = Inbox::of(&connection);
    until("failures", async || node.status(), |status| status.blocked_peers == 1).await;
    put(&node, "beacons:late", json!({"number": 5}));
    let dropped = node.status().dropped;
    // Each poll drops six documents.
    until("two polls", async || node.status(), |status| status.dropped >= dropped + 12).await;
    assert!(inbox.about("beacons:late").is_empty());
    // The device still replies to sync messages, but not to full sync requests.
    raw::send(&connection, &negentropy::empty_init()).await;
    raw::send(&connection, &message("beacons:late", &mut document(1))).await;
    inbox.until("beacons:late", 1).await;
    assert!(inbox.batches().is_empty());
}

/// Connects from a runtime that is then killed, so the device sees no close.
async fn connect_and_die(secret: [u8; 32], node: &MeshNode) -> (Connection, Endpoint) {
    let address = node.address();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let connecting = runtime.spawn(async move {
        let peer = raw::endpoint(secret, 100).await;
        (raw::connect(&peer, &address).await, peer)
    });
    let dead = connecting.await.unwrap();
    // The dialing side is connected before it has sent the last message of the handshake.
    until("the device's side", async || node.connected_peers(), |peers| !peers.is_empty()).await;
    runtime.shutdown_background();
    dead
}

#[tokio::test]
async fn timeout_of_a_dead_connection_also_drops_the_peers_new_connection() {
    let node = keyless(|profile| profile.idle_timeout = Duration::from_secs(3)).await;
    let _dead = connect_and_die([1; 32], &node).await;
    let peer = raw::endpoint([1; 32], 100).await;
    let alive = raw::connect(&peer, &node.address()).await;
    let inbox = Inbox::of(&alive);
    raw::send(&alive, &message("docs:before", &mut document(1))).await;
    inbox.until("docs:before", 1).await;

    until("removal of the peer", async || node.connected_peers(), Vec::is_empty).await;
    assert_eq!(alive.close_reason(), None);
    // The device still reads messages, but drops its replies.
    let dropped = node.status().dropped;
    raw::send(&alive, &message("docs:between", &mut document(1))).await;
    until("a dropped reply", async || node.status(), |status| status.dropped > dropped).await;
    assert!(node.document("docs:between").is_some());
    assert!(inbox.about("docs:between").is_empty());

    let again = raw::connect(&peer, &node.address()).await;
    inbox.read(&again);
    raw::send(&again, &message("docs:after", &mut document(1))).await;
    inbox.until("docs:after", 1).await;
    assert_eq!(alive.close_reason(), None);
}

async fn member() -> MeshEndpoint {
    let loopback = ([127, 0, 0, 1], 0).into();
    MeshEndpoint::bind(endpoint_secret(&SECRET, "member"), loopback).await.unwrap()
}

#[tokio::test]
async fn each_accepts_its_own_dialect_only() {
    let dialects = [Dialect::Versioned, Dialect::Unversioned, Dialect::Named];
    let member = member().await;
    for theirs in dialects {
        let node = keyless(|profile| profile.dialect = theirs).await;
        let address = node.address();
        let key = raw::key();
        let connect_with = |ours| member.connect(&address, &key, ours);
        connect_with(theirs).await.unwrap();
        if theirs == Dialect::Unversioned {
            // The device reads the version byte as part of a length.
            let error = connect_with(Dialect::Versioned).await.unwrap_err();
            let is_rejected = matches!(error, LinkError::Rejected { code, .. } if code == u64::from(CLOSE_AUTH_FAILED));
            assert!(is_rejected, "{error:?}");
        }
    }
}

#[tokio::test]
async fn unversioned_device_dials_and_sends_nothing() {
    let member = member().await;
    let mut acceptor = member.acceptor(raw::key());
    let mut config = config("node-a");
    let profile = PeatMesh { dialect: Dialect::Unversioned, ..PeatMesh::default() };
    config.peer_profile = PeerProfile::PeatMesh(profile);
    config.peers = vec![PeerAddress { id: member.id(), sockets: member.local_addrs() }];
    let node = MeshNode::start(config).await.unwrap();
    let error = timeout(Duration::from_secs(30), acceptor.accept()).await.unwrap().unwrap();
    let error = error.unwrap_err();
    assert!(matches!(error, LinkError::Mute { peer, .. } if peer == node.id()), "{error:?}");
}

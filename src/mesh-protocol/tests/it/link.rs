//! Links over real QUIC on loopback: authentication and frames.

use std::net::SocketAddr;
use std::time::Duration;

use crate::support::vectors::{bytes, vector_file};
use crate::support::wait::until;
use bytes::Bytes;
use iroh::endpoint::{Connection, presets};
use iroh::{Endpoint, EndpointAddr, RelayMode, SecretKey, TransportAddr};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{
    Acceptor, CLOSE_AUTH_FAILED, HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX, LinkError,
    MeshEndpoint, PeerAddress, SYNC_ALPN,
};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::frame::{Frame, FrameError, FrameKind};
use peat_gateway_mesh::handshake::{self, HandshakeError};
use peat_gateway_mesh::identity::endpoint_secret;
use peat_gateway_mesh::link::{
    INBOUND_EVENTS_MAX, Link, LinkClosed, LinkEvent, SMALL_PAYLOAD_BYTES_MAX,
};
use tokio::task::JoinSet;
use tokio::time::timeout;

const SECRET: [u8; 32] = [7; 32];
/// How long a step may take on a busy machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn key(formation: &str, secret: u8) -> FormationKey {
    FormationKey::from_secret(formation, &[secret; 32]).unwrap()
}

async fn endpoint(name: &str) -> (MeshEndpoint, PeerAddress) {
    let endpoint = MeshEndpoint::bind(endpoint_secret(&SECRET, name), loopback()).await.unwrap();
    let address = PeerAddress { id: endpoint.id(), sockets: endpoint.local_addrs() };
    (endpoint, address)
}

/// Returns both ends of a link, and the endpoints that keep the link open.
async fn linked() -> (Link, Link, (MeshEndpoint, MeshEndpoint)) {
    let (gateway, _) = endpoint("gateway").await;
    let (node, address) = endpoint("node").await;
    let mut acceptor = node.acceptor(key("acme", 1));
    let acme = key("acme", 1);
    let (dialed, accepted) =
        tokio::join!(gateway.connect(&address, &acme, Dialect::Versioned), acceptor.accept());
    (dialed.unwrap(), accepted.unwrap().unwrap(), (gateway, node))
}

fn frame(key: &str, payload: impl Into<Bytes>) -> Frame {
    Frame { key: key.to_owned(), kind: FrameKind::DeltaSync, payload: payload.into() }
}

async fn next_event(link: &mut Link) -> LinkEvent {
    timeout(TEST_TIMEOUT, link.recv()).await.expect("nothing arrived").expect("the link closed")
}

async fn next_frame(link: &mut Link) -> Frame {
    match next_event(link).await {
        LinkEvent::Frame(frame) | LinkEvent::Listed(frame) => frame,
        other => panic!("{other:?}"),
    }
}

/// A member that uses QUIC directly, as other implementations do.
async fn raw_peer(node: &PeerAddress) -> (Connection, Endpoint) {
    let endpoint = Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::Disabled)
        .clear_ip_transports()
        .bind_addr(loopback())
        .unwrap()
        .secret_key(SecretKey::from_bytes(&[9; 32]))
        .bind()
        .await
        .unwrap();
    let sockets = node.sockets.iter().copied().map(TransportAddr::Ip);
    let address = EndpointAddr::from_parts(node.id, sockets);
    (endpoint.connect(address, SYNC_ALPN).await.unwrap(), endpoint)
}

/// Returns a raw member that has completed its handshake.
async fn raw_link() -> (Connection, Link, (Endpoint, MeshEndpoint)) {
    let (node, address) = endpoint("node").await;
    let mut acceptor = node.acceptor(key("acme", 1));
    let handshaking = async {
        let (connection, raw) = raw_peer(&address).await;
        let (mut send, mut receive) = connection.open_bi().await.unwrap();
        handshake::connect(&mut send, &mut receive, &key("acme", 1), Dialect::Versioned)
            .await
            .unwrap();
        (connection, raw)
    };
    let ((connection, raw), accepted) = tokio::join!(handshaking, acceptor.accept());
    (connection, accepted.unwrap().unwrap(), (raw, node))
}

#[tokio::test]
async fn members_get_a_link_and_frames_travel_both_ways() {
    let (mut gateway, mut node, endpoints) = linked().await;
    assert_eq!(gateway.peer_id(), endpoints.1.id());
    assert_eq!(node.peer_id(), endpoints.0.id());
    assert_eq!(gateway.remote_address(), endpoints.1.local_addrs().first().copied());
    gateway.send(frame("docs:1", "up")).await.unwrap();
    assert_eq!(next_frame(&mut node).await, frame("docs:1", "up"));
    node.sender().send(frame("docs:1", "down")).await.unwrap();
    assert_eq!(next_frame(&mut gateway).await, frame("docs:1", "down"));
    node.close(5, "enough");
    let closed = timeout(TEST_TIMEOUT, gateway.closed()).await.unwrap();
    assert_eq!(closed, LinkClosed::ByPeer { code: 5, reason: "enough".to_owned() });
    assert!(timeout(TEST_TIMEOUT, gateway.recv()).await.unwrap().is_none());
    assert_eq!(node.closed().await, LinkClosed::ByUs);
    assert!(node.send(frame("docs:1", "late")).await.is_err());
}

async fn failed_handshake(theirs: FormationKey) -> (LinkError, LinkError) {
    let (gateway, _) = endpoint("gateway").await;
    let (node, address) = endpoint("node").await;
    let mut acceptor: Acceptor = node.acceptor(theirs);
    let acme = key("acme", 1);
    let accepting = async {
        let first = acceptor.accept().await.unwrap().unwrap_err();
        // Further attempts of the same connector, if it makes any.
        while let Ok(Some(_)) = timeout(Duration::from_secs(1), acceptor.accept()).await {}
        first
    };
    let (dialed, accepted) =
        tokio::join!(gateway.connect(&address, &acme, Dialect::Versioned), accepting);
    (dialed.unwrap_err(), accepted)
}

#[tokio::test]
async fn wrong_secret_is_rejected_with_close_code_1() {
    let (dialed, accepted) = failed_handshake(key("acme", 2)).await;
    match dialed {
        LinkError::Rejected { code, reason } => {
            assert_eq!(code, u64::from(CLOSE_AUTH_FAILED));
            assert_eq!(reason, "formation auth failed");
        }
        // The verdict may arrive before the close.
        LinkError::Handshake(HandshakeError::Rejected) => {}
        other => panic!("{other:?}"),
    }
    let rejected = matches!(accepted, LinkError::Handshake(HandshakeError::Rejected));
    assert!(rejected, "{accepted:?}");
}

#[tokio::test]
async fn a_wrong_formation_is_named() {
    let (dialed, _) = failed_handshake(key("bravo", 1)).await;
    let LinkError::Handshake(HandshakeError::WrongFormation { theirs, .. }) = dialed else {
        panic!("{dialed:?}")
    };
    assert_eq!(theirs, "bravo");
}

#[tokio::test]
async fn silent_peers_do_not_block_others() {
    let (node, address) = endpoint("node").await;
    let mut acceptor = node.acceptor(key("acme", 1));
    let accepting = tokio::spawn(async move { acceptor.accept().await });
    let mut silent = Vec::new();
    for _ in 0..3 {
        silent.push(raw_peer(&address).await);
    }
    let (gateway, _) = endpoint("gateway").await;
    let linked =
        timeout(TEST_TIMEOUT, gateway.connect(&address, &key("acme", 1), Dialect::Versioned))
            .await
            .unwrap();
    let accepted = timeout(TEST_TIMEOUT, accepting).await.unwrap().unwrap().unwrap().unwrap();
    assert_eq!(accepted.peer_id(), gateway.id());
    drop((linked.unwrap(), silent));
}

#[tokio::test]
async fn unauthenticated_peers_at_one_address_leave_slots_for_other_members() {
    let (node, address) = endpoint("node").await;
    let mut acceptor = node.acceptor(key("acme", 1));
    // Dropping the acceptor would close the unauthenticated connections.
    let accepting = tokio::spawn(async move { (acceptor.accept().await, acceptor) });
    let (first, outsider) = raw_peer(&address).await;
    let sockets = address.sockets.iter().copied().map(TransportAddr::Ip);
    let to = EndpointAddr::from_parts(address.id, sockets);
    let mut connected = vec![first];
    let mut waiting = JoinSet::new();
    for _ in 0..2 * HANDSHAKES_MAX {
        let outsider = outsider.clone();
        let to = to.clone();
        waiting.spawn(async move { outsider.connect(to, SYNC_ALPN).await });
    }
    while connected.len() < HANDSHAKES_PER_ADDRESS_MAX {
        let one = timeout(TEST_TIMEOUT, waiting.join_next()).await.unwrap().unwrap().unwrap();
        connected.push(one.unwrap());
    }
    let elsewhere = SocketAddr::from(([127, 0, 0, 2], 0));
    let member = MeshEndpoint::bind(endpoint_secret(&SECRET, "member"), elsewhere).await.unwrap();
    let linked =
        timeout(TEST_TIMEOUT, member.connect(&address, &key("acme", 1), Dialect::Versioned))
            .await
            .unwrap();
    let (accepted, acceptor) = timeout(TEST_TIMEOUT, accepting).await.unwrap().unwrap();
    assert_eq!(accepted.unwrap().unwrap().peer_id(), member.id());
    assert!(connected.iter().all(|silent| silent.close_reason().is_none()));
    drop((linked.unwrap(), acceptor));
}

#[tokio::test]
async fn absent_peer_is_unreachable() {
    let (gateway, _) = endpoint("gateway").await;
    // The socket never responds. It is bound so that nothing else takes the port.
    let unresponsive = std::net::UdpSocket::bind(loopback()).unwrap();
    let address = PeerAddress {
        id: endpoint_secret(&SECRET, "nobody").public(),
        sockets: vec![unresponsive.local_addr().unwrap()],
    };
    let error =
        timeout(TEST_TIMEOUT, gateway.connect(&address, &key("acme", 1), Dialect::Versioned))
            .await
            .unwrap();
    let error = error.unwrap_err();
    assert!(matches!(error, LinkError::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
async fn an_address_that_is_taken_cannot_be_bound() {
    let (_first, address) = endpoint("first").await;
    let error = MeshEndpoint::bind(SecretKey::from_bytes(&[1; 32]), address.sockets[0]).await;
    assert_eq!(error.unwrap_err().address, address.sockets[0]);
}

#[tokio::test]
async fn many_frames_on_one_stream_all_arrive_in_order_and_heartbeats_are_ignored() {
    let (connection, mut link, _endpoints) = raw_link().await;
    let heartbeat = bytes(&vector_file("sync")["heartbeat_uni_stream"], "bytes");
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    for number in 0..200 {
        let encoded = frame(&format!("docs:{number}"), "x").encode().unwrap();
        send.write_all(&encoded).await.unwrap();
        if let Ok(mut uni) = connection.open_uni().await {
            // The receiver stops heartbeat streams, so this write may fail.
            drop(uni.write_all(&heartbeat).await);
        }
        assert_eq!(next_frame(&mut link).await.key, format!("docs:{number}"));
    }
    // The stream stays open until its sender closes it.
    assert!(timeout(Duration::from_millis(200), link.recv()).await.is_err());
}

#[tokio::test]
async fn frames_on_the_stream_that_we_opened_arrive_too() {
    let (connection, mut link, _endpoints) = raw_link().await;
    link.send(frame("docs:1", "question")).await.unwrap();
    let (mut send, mut receive) = connection.accept_bi().await.unwrap();
    let request = receive.read_to_end(1000).await.unwrap();
    assert_eq!(request, frame("docs:1", "question").encode().unwrap());
    for reply in ["first", "second"] {
        send.write_all(&frame("docs:1", reply).encode().unwrap()).await.unwrap();
        assert_eq!(next_frame(&mut link).await.payload, reply);
    }
}

#[tokio::test]
async fn malformed_frame_closes_only_its_stream() {
    let (connection, mut link, _endpoints) = raw_link().await;
    let (mut good, _good_receive) = connection.open_bi().await.unwrap();
    good.write_all(&frame("docs:1", "before").encode().unwrap()).await.unwrap();
    assert_eq!(next_frame(&mut link).await.payload, "before");

    let (mut bad, _bad_receive) = connection.open_bi().await.unwrap();
    bad.write_all(&[0, 1, b'k', 0x77, 0, 0, 0, 0]).await.unwrap();
    let event = next_event(&mut link).await;
    let unknown = matches!(event, LinkEvent::Malformed(FrameError::UnknownKind { byte: 0x77 }));
    assert!(unknown, "{event:?}");
    // The receiver stops the stream instead of reading further.
    let stopped = timeout(TEST_TIMEOUT, bad.stopped()).await.unwrap();
    assert!(matches!(stopped, Ok(Some(_))), "{stopped:?}");

    let (mut cut, _cut_receive) = connection.open_bi().await.unwrap();
    cut.write_all(&[0, 9, b'k']).await.unwrap();
    cut.finish().unwrap();
    let event = next_event(&mut link).await;
    let truncated = matches!(event, LinkEvent::Malformed(FrameError::Truncated { field: "key" }));
    assert!(truncated, "{event:?}");

    good.write_all(&frame("docs:1", "after").encode().unwrap()).await.unwrap();
    assert_eq!(next_frame(&mut link).await.payload, "after");
}

#[tokio::test]
async fn large_frames_arrive_whole_among_small_ones() {
    let (mut gateway, node, _endpoints) = linked().await;
    let large = |fill: u8| vec![fill; SMALL_PAYLOAD_BYTES_MAX * 4 + 1];
    let sender = node.sender();
    let sending = async {
        let sends = (0..8).flat_map(|number| {
            [frame("docs:large", large(number)), frame("docs:small", vec![number])]
        });
        futures_util::future::try_join_all(sends.map(|frame| sender.send(frame))).await.unwrap();
    };
    let receiving = async {
        let mut received = Vec::new();
        for _ in 0..16 {
            let Frame { payload, .. } = next_frame(&mut gateway).await;
            assert!(payload.iter().all(|byte| *byte == payload[0]));
            received.push((payload.len(), payload[0]));
        }
        received.sort_unstable();
        received
    };
    let ((), received) = tokio::join!(sending, receiving);
    let sizes = (0..8).map(|number| (1, number));
    let expected = sizes.chain((0..8).map(|number| (SMALL_PAYLOAD_BYTES_MAX * 4 + 1, number)));
    assert_eq!(received, expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn slow_receiver_applies_backpressure_and_loses_nothing() {
    const FRAMES: usize = 600;
    let (mut gateway, node, _endpoints) = linked().await;
    let sender = node.sender();
    let (sent, mut progress) = tokio::sync::watch::channel(0);
    let sending = tokio::spawn(async move {
        for number in 0..FRAMES {
            sender.send(frame(&format!("docs:{number}"), vec![0; 100_000])).await.unwrap();
            sent.send_replace(number + 1);
        }
    });
    // Nothing is received, so the sender blocks long before the last frame.
    timeout(TEST_TIMEOUT, progress.wait_for(|sent| *sent >= INBOUND_EVENTS_MAX))
        .await
        .unwrap()
        .unwrap();
    let mut last = *progress.borrow();
    while timeout(Duration::from_secs(1), progress.changed()).await.is_ok() {
        last = *progress.borrow();
    }
    assert!((INBOUND_EVENTS_MAX..FRAMES).contains(&last), "{last} frames were sent");
    let mut keys = std::collections::BTreeSet::new();
    for _ in 0..FRAMES {
        keys.insert(next_frame(&mut gateway).await.key);
    }
    assert_eq!(keys.len(), FRAMES);
    sending.await.unwrap();
}

#[tokio::test]
async fn large_frame_that_is_read_late_does_not_close_the_connection() {
    let (connection, mut link, _endpoints) = raw_link().await;
    let mut writing = JoinSet::new();
    for key in ["docs:1", "docs:2"] {
        let (mut send, _) = connection.open_bi().await.unwrap();
        let encoded = frame(key, vec![7; 6 << 20]).encode().unwrap();
        writing.spawn(async move { send.write_all(&encoded).await });
    }
    // One frame is read. The second frame waits until the first is consumed.
    timeout(TEST_TIMEOUT, writing.join_next()).await.unwrap().unwrap().unwrap().unwrap();
    let other = timeout(Duration::from_millis(500), writing.join_next()).await;
    assert!(other.is_err(), "it fits in the window, or the connection closed: {other:?}");
    for _ in 0..2 {
        assert_eq!(next_frame(&mut link).await.payload.len(), 6 << 20);
    }
    writing.join_next().await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn wrong_endpoint_id_is_distinguished_from_other_connection_errors() {
    let (gateway, own_address) = endpoint("gateway").await;
    let (node, address) = endpoint("node").await;
    let acme = key("acme", 1);
    let mut acceptor = node.acceptor(acme.clone());
    tokio::spawn(async move { while acceptor.accept().await.is_some() {} });
    let wrong_id = PeerAddress { id: endpoint_secret(&[8; 32], "node").public(), ..address };
    for (peer, is_mismatch) in [(wrong_id, true), (own_address, false)] {
        let error = gateway.connect(&peer, &acme, Dialect::Versioned).await.unwrap_err();
        assert!(matches!(error, LinkError::Connection(_)), "{error:?}");
        assert_eq!(error.is_identity_mismatch(), is_mismatch, "{error:?}");
    }
}

#[tokio::test]
async fn finished_streams_close_with_the_next_frame_or_once_there_are_several_or_after_a_delay() {
    let (mut gateway, mut device, _endpoints) = linked().await;
    gateway.hold_streams(Duration::from_secs(3600));
    let sender = device.sender();
    let open_streams = async |count| {
        until("open streams", async || sender.stats().open_requests, |open| *open == count).await;
    };
    let push = async |gateway: &mut Link, kind| {
        sender.send(Frame { kind, ..frame("docs:1", "x") }).await.unwrap();
        next_frame(gateway).await;
    };
    for _ in 0..3 {
        push(&mut gateway, FrameKind::DeltaSync).await;
    }
    // A peer waits for the end of this stream, so it closes before the earlier ones.
    push(&mut gateway, FrameKind::NegentropyInit).await;
    open_streams(3).await;
    push(&mut gateway, FrameKind::StateSnapshot).await;
    open_streams(0).await;

    push(&mut gateway, FrameKind::DeltaSync).await;
    gateway.send(frame("docs:1", "reply")).await.unwrap();
    next_frame(&mut device).await;
    open_streams(0).await;

    gateway.hold_streams(Duration::from_millis(50));
    push(&mut gateway, FrameKind::DeltaSync).await;
    open_streams(0).await;
}

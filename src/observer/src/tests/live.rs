//! Tests the running observer against gentle devices, over QUIC on loopback.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{MeshEndpoint, PeerAddress};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::identity;
use peat_gateway_mesh::node::Change;
use peat_gateway_state::ids::{DocumentKey, Epoch};
use peat_gateway_state::record::{Peer, PeerLink};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout};

use super::fake_journal::{FakeJournal, Mode, SECRET};
use super::observer::{Observer, WAIT_TIMEOUT, app, node, org, put, static_peer};
use crate::device::timing::RECONNECT_TIME;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_hundred_documents_updates_and_deletions_arrive_and_a_failover_repeats_no_event() {
    let mut node_a = node("node-a", |_| {}).await;
    for number in 0..500 {
        let collection = if number % 10 == 0 { "beacons" } else { "docs" };
        put(&node_a, format!("{collection}:{number}"), number);
    }
    let journal = FakeJournal::new();
    let observer = Observer::start(journal.clone(), vec![static_peer("node-a", &node_a)]);
    observer.wait_until_synced(&node_a, "first transfer").await;
    assert_eq!(observer.peers.connected(&org(), &app()).len(), 1);

    for number in 0..50 {
        // A poll uses up the device's rate limit, and only a precautionary check would find a write that it then drops.
        for value in 1000.. {
            let dropped = node_a.status().dropped;
            put(&node_a, format!("docs:{}", number * 10 + 1), value);
            if node_a.status().dropped == dropped {
                break;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    for number in 0..5 {
        let key = format!("docs:{}", number * 10 + 2);
        node_a.write(&Change::Delete { key, reason: None }).unwrap();
    }
    observer.wait_until_synced(&node_a, "updates and deletions").await;

    node_a.set_online(false).await.unwrap();
    for number in 0..30 {
        put(&node_a, format!("docs:late-{number}"), number);
    }
    node_a.set_online(true).await.unwrap();
    observer.wait_until_synced(&node_a, "after it was offline").await;
    observer.stop().await;

    // Under a new leader, committed events stay, new changes arrive, and nothing is journaled twice.
    let events = journal.stored.lock().unwrap().events.len();
    put(&node_a, "docs:after-failover".into(), 1);
    let observer = Observer::start(journal.clone(), vec![static_peer("node-a", &node_a)]);
    observer.wait_until_synced(&node_a, "after the failover").await;
    assert_eq!(journal.stored.lock().unwrap().events.len(), events + 1);
    assert_eq!(observer.metrics.changes_known.get(), 0, "nothing known was proposed again");
    assert_eq!(observer.metrics.frames_malformed.get(), 0);
    observer.stop().await;
    node_a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_relayed_between_two_devices_and_both_are_observed() {
    let node_a = node("node-a", |_| {}).await;
    let node_b = node("node-b", |config| config.batched = true).await;
    put(&node_a, "docs:a".into(), 1);
    put(&node_a, "docs:shared".into(), 2);
    put(&node_b, "docs:b".into(), 3);
    put(&node_b, "docs:shared".into(), 4);
    let peers = vec![static_peer("node-a", &node_a), static_peer("node-b", &node_b)];
    let observer = Observer::start(FakeJournal::new(), peers);
    let started = Instant::now();
    let shared = DocumentKey::from_trusted("docs:shared");
    while observer.documents().len() < 3 || observer.journal.hashes(&app(), &shared).len() < 2 {
        assert!(started.elapsed() < WAIT_TIMEOUT, "{:?}", observer.documents());
        sleep(Duration::from_millis(50)).await;
    }
    // A further round on both links would carry whatever could be relayed.
    put(&node_a, "docs:shared".into(), 5);
    put(&node_b, "docs:shared".into(), 6);
    while observer.journal.hashes(&app(), &shared).len() < 4 {
        assert!(started.elapsed() < WAIT_TIMEOUT, "{:?}", observer.documents());
        sleep(Duration::from_millis(50)).await;
    }
    assert!(node_a.document("docs:b").is_none() && node_b.document("docs:a").is_none());
    assert_eq!(node_a.all_change_hashes("docs:shared").len(), 2);
    assert_eq!(node_b.all_change_hashes("docs:shared").len(), 2);
    observer.stop().await;
    node_a.stop().await;
    node_b.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_outcome_closes_the_links_and_everything_arrives_afterwards() {
    let node_a = node("node-a", |_| {}).await;
    let journal = FakeJournal::new();
    journal.set_mode(Mode::Unknown);
    let observer = Observer::start(journal.clone(), vec![static_peer("node-a", &node_a)]);
    put(&node_a, "docs:a".into(), 1);
    let started = Instant::now();
    while observer.metrics.restarts.get() < 2 {
        assert!(started.elapsed() < WAIT_TIMEOUT, "device {}", node_a.status());
        sleep(Duration::from_millis(20)).await;
    }
    let gateway = identity::endpoint_id(&SECRET, "gateway");
    assert!(node_a.acknowledged(&gateway).values().all(|hashes| hashes.is_empty()));
    journal.set_mode(Mode::Commits);
    observer.wait_until_synced(&node_a, "after the outcome is known again").await;
    observer.stop().await;
    node_a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn formation_keeps_its_port_across_restarts() {
    let bind = SocketAddr::from(([127, 0, 0, 1], peat_gateway_harness::ports::free()));
    let observer = Observer::start_at(bind, FakeJournal::new(), Vec::new());
    let id = identity::endpoint_id(&SECRET, "gateway");
    let gateway = PeerAddress { id, sockets: vec![bind] };
    let node_a = node("node-a", |config| config.peers = vec![gateway]).await;
    put(&node_a, "docs:a".into(), 1);
    observer.wait_until_synced(&node_a, "from a device that dials").await;
    for change in 0..3 {
        let peer = format!("nobody-{change}@127.0.0.1:9");
        observer.formations.send_modify(|all| all[0].static_peers = vec![peer]);
        put(&node_a, format!("docs:b-{change}"), 1);
        observer.wait_until_synced(&node_a, "after its peers have changed").await;
    }
    // An unresponsive device is being dialed, which keeps the port bound for a while.
    observer.journal.set_mode(Mode::Unknown);
    put(&node_a, "docs:c".into(), 1);
    let started = Instant::now();
    while observer.metrics.restarts.get() < 2 {
        assert!(started.elapsed() < WAIT_TIMEOUT, "device {}", node_a.status());
        sleep(Duration::from_millis(20)).await;
    }
    observer.journal.set_mode(Mode::Commits);
    observer.wait_until_synced(&node_a, "after an unknown outcome").await;
    observer.stop().await;
    node_a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_that_never_redials_is_dialed_after_the_gateway_closes_its_link() {
    let bind = SocketAddr::from(([127, 0, 0, 1], peat_gateway_harness::ports::free()));
    let observer = Observer::start_at(bind, FakeJournal::new(), Vec::new());
    let id = identity::endpoint_id(&SECRET, "gateway");
    let key = FormationKey::from_secret(app().as_str(), &SECRET).unwrap();
    let secret = identity::endpoint_secret(&SECRET, "node-a");
    let device = MeshEndpoint::bind(secret, SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
    let gateway = PeerAddress { id, sockets: vec![bind] };
    let link = device.connect(&gateway, &key, Dialect::Versioned).await.unwrap();
    let mut acceptor = device.acceptor(key);

    let payload = Bytes::from_static(b"not a sync message");
    let malformed = Frame { key: "docs:a".into(), kind: FrameKind::DeltaSync, payload };
    let until_closed = async { while link.send(malformed.clone()).await.is_ok() {} };
    timeout(WAIT_TIMEOUT, until_closed).await.expect("the gateway closes the link");
    let dialed = timeout(WAIT_TIMEOUT, acceptor.accept()).await.expect("the gateway dials");
    assert_eq!(dialed.unwrap().unwrap().peer_id(), id);
    observer.stop().await;
    device.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_dials_a_passing_client_only_if_it_was_still_connected() {
    let journal = FakeJournal::new();
    let remember = async |name: &str, link| {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        journal.stored.lock().unwrap().peers.push(Peer {
            peer_id: identity::endpoint_id(&SECRET, name).to_string(),
            addresses: vec![socket.local_addr().unwrap().to_string()],
            last_seen: 1,
            dialect: None,
            documents_behind: Some(0),
            link,
            uncertified: Some(true),
        });
        socket
    };
    let gone = remember("gone", None).await;
    let connected = remember("connected", Some(PeerLink { since: 1, epoch: Epoch(1) })).await;
    let observer = Observer::start(journal.clone(), Vec::new());
    // More packets than one flight has, so that a dial of the other client would have arrived too.
    for _ in 0..4 {
        timeout(WAIT_TIMEOUT, connected.recv(&mut [0; 1500])).await.expect("a dial").unwrap();
    }
    assert!(gone.try_recv(&mut [0; 1500]).is_err(), "the client that had left was dialed");
    observer.stop().await;
}

/// A leader that fails soon after its election must leave the wait to its successor.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_of_an_earlier_leader_stays_recorded_as_its_device_until_the_wait_is_over() {
    let journal = FakeJournal::new();
    let started = Instant::now();
    journal.stored.lock().unwrap().peers.push(Peer {
        peer_id: identity::endpoint_id(&SECRET, "node-a").to_string(),
        addresses: Vec::new(),
        last_seen: 1,
        dialect: None,
        documents_behind: Some(0),
        link: Some(PeerLink { since: 1, epoch: Epoch(1) }),
        uncertified: None,
    });
    let observer = Observer::start(journal.clone(), Vec::new());
    while journal.stored.lock().unwrap().peers.iter().all(|peer| peer.link.is_some()) {
        assert!(started.elapsed() < WAIT_TIMEOUT, "the wait never ends");
        sleep(Duration::from_millis(50)).await;
    }
    assert!(started.elapsed() >= RECONNECT_TIME, "it ended after {:?}", started.elapsed());
    observer.stop().await;
}

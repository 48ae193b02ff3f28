//! Tests the running observer against devices that imitate released library versions, over QUIC on loopback.

use std::net::SocketAddr;
use std::time::Duration;

use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity;
use peat_gateway_mesh::node::profile::{PeatMesh, PeatProtocol, PeerProfile};
use peat_gateway_mesh::node::{MeshNode, NodeConfig};
use peat_gateway_state::ids::DocumentKey;
use tokio::time::{Instant, sleep};

use super::fake_journal::{FakeJournal, Mode, SECRET};
use super::observer::{Observer, WAIT_TIMEOUT, app, node, org, put, static_peer};
use crate::document::replica::load_automerge;
use crate::journal::Journal as _;

/// A backlog size that exceeds a device's limit on open streams.
const BACKLOG: u64 = 3_000;
/// Deadline for the arrival of a write that its device didn't push.
const SUPPRESSED_WRITE_LIMIT: Duration = Duration::from_secs(5);
/// How long a device's counters must stay the same for it to be quiet. The probes of a change follow it sooner.
const QUIET_TIME: Duration = Duration::from_millis(3500);
/// The period that the limits on an idle device's load apply to. A new link gets three liveness probes in it.
const IDLE_PERIOD: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

fn peat_mesh(dialect: Dialect) -> PeerProfile {
    PeerProfile::PeatMesh(PeatMesh { dialect, pushes: true, ..PeatMesh::default() })
}

fn put_all(node: &MeshNode, documents: u64) {
    for number in 0..documents {
        // Every third document is in a latest-only collection.
        let collection = if number % 3 == 0 { "platforms" } else { "docs" };
        put(node, format!("{collection}:{number}"), number);
    }
}

async fn wait(what: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < WAIT_TIMEOUT, "timed out waiting for {what}");
        sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backlog_larger_than_all_queues_arrives_and_its_progress_is_shown() {
    let node = node("node-a", |config| config.peer_profile = peat_mesh(Dialect::Versioned)).await;
    put_all(&node, BACKLOG);
    let journal = FakeJournal::new();
    journal.set_mode(Mode::Blocks);
    let observer = Observer::start(journal, vec![static_peer("node-a", &node)]);
    let behind =
        || observer.peers.connected(&org(), &app()).first().map(|peer| peer.documents_behind);
    wait("a device with a backlog", || behind() > Some(0)).await;
    observer.journal.set_mode(Mode::Commits);
    observer.wait_until_synced(&node, "a large backlog").await;
    wait("the end of the backlog", || behind() == Some(0)).await;
    assert_eq!(observer.metrics.links_unanswered.get(), 0, "one link was enough");
    observer.stop().await;
    node.stop().await;
}

/// Returns the field `n` of one document, without materializing all the others.
fn number_in(observer: &Observer, key: &str) -> Option<u64> {
    let key = DocumentKey::from_trusted(key);
    let stored = observer.journal.stored_document(&org(), &app(), &key).unwrap()?;
    peat_gateway_mesh::json::content(&load_automerge(&stored).ok()?)["n"].as_u64()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_that_a_device_suppresses_arrives_within_seconds() {
    let bind = SocketAddr::from(([127, 0, 0, 1], peat_gateway_harness::ports::free()));
    let observer = Observer::start_at(bind, FakeJournal::new(), Vec::new());
    let gateway =
        PeerAddress { id: identity::endpoint_id(&SECRET, "gateway"), sockets: vec![bind] };
    let profile = PeatMesh { pushes: true, polls: false, ..PeatMesh::default() };
    let node = node("node-a", |config| {
        config.peer_profile = PeerProfile::PeatMesh(profile);
        config.peers = vec![gateway];
    })
    .await;
    put_all(&node, 300);
    observer.wait_until_synced(&node, "the backlog").await;

    for key in ["docs:twice", "platforms:twice"] {
        // A busy machine may stretch the 50 ms beyond the device's cooldown.
        for attempt in 0.. {
            assert!(attempt < 10, "the device pushed every second write of {key}");
            let last = 2 * attempt + 1;
            put(&node, key.into(), last - 1);
            sleep(Duration::from_millis(50)).await;
            put(&node, key.into(), last);
            let written = Instant::now();
            wait(key, || number_in(&observer, key) == Some(last)).await;
            let delay = written.elapsed();
            assert!(delay <= SUPPRESSED_WRITE_LIMIT, "{key} arrived after {delay:?}");
            if delay > Duration::from_secs(2) {
                break;
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
    observer.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_that_dials_keeps_its_link_under_a_new_leader() {
    let bind = SocketAddr::from(([127, 0, 0, 1], peat_gateway_harness::ports::free()));
    let journal = FakeJournal::new();
    let first = Observer::start_at(bind, journal.clone(), Vec::new());
    let gateway =
        PeerAddress { id: identity::endpoint_id(&SECRET, "gateway"), sockets: vec![bind] };
    let profile = PeatProtocol { wraps_documents: true, ..PeatProtocol::default() };
    let adapt = |config: &mut NodeConfig| {
        config.peer_profile = PeerProfile::PeatProtocol(profile);
        config.peers = vec![gateway];
    };
    let device = node("device", adapt).await;
    put(&device, "reports:0".into(), 0);
    let arrives = async |observer: &Observer, number: u64| {
        let key = format!("reports:{number}");
        wait(&key, || {
            let documents = observer.documents();
            documents.get(&key).is_some_and(|report| report["fields"]["n"] == number)
        })
        .await;
    };
    arrives(&first, 0).await;
    wait("the device to be remembered", || !journal.stored.lock().unwrap().peers.is_empty()).await;
    first.stop().await;

    // The next leader knows the device's address, and that it must not dial it.
    let next = Observer::start_at(bind, journal, Vec::new());
    put(&device, "reports:1".into(), 1);
    arrives(&next, 1).await;
    for number in 2..12 {
        put(&device, format!("reports:{number}"), number);
        arrives(&next, number).await;
        assert_eq!(device.status().links, 1, "the device lost its link");
    }
    next.stop().await;
    device.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn static_peers_with_other_handshake_dialects_are_connected() {
    let mut nodes = Vec::new();
    for (name, dialect) in [
        ("node-new", Dialect::Versioned),
        ("node-old", Dialect::Unversioned),
        ("node-open", Dialect::Keyless),
    ] {
        let node = node(name, |config| config.peer_profile = peat_mesh(dialect)).await;
        put(&node, format!("docs:{name}"), 1);
        nodes.push((name, node));
    }
    let peers = nodes.iter().map(|(name, node)| static_peer(name, node)).collect();
    let observer = Observer::start(FakeJournal::new(), peers);
    wait("a document from each device", || observer.documents().len() == nodes.len()).await;
    assert_eq!(observer.metrics.nodes_refused.get(), 0);
    observer.stop().await;
    for (_, node) in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_inbound_peer_is_dialed_only_if_it_is_a_static_peer() {
    let bind = SocketAddr::from(([127, 0, 0, 1], peat_gateway_harness::ports::free()));
    let observer = Observer::start_at(bind, FakeJournal::new(), Vec::new());
    let gateway =
        PeerAddress { id: identity::endpoint_id(&SECRET, "gateway"), sockets: vec![bind] };
    // The device connects and sends nothing, but would accept an incoming connection.
    let adapt = |config: &mut NodeConfig| {
        config.peer_profile = peat_mesh(Dialect::Unversioned);
        config.peers = vec![gateway];
    };
    let node = node("node-old", adapt).await;
    put(&node, "docs:old".into(), 1);
    wait("the device to be counted", || observer.metrics.nodes_refused.get() == 1).await;
    assert!(observer.documents().is_empty() && node.status().links == 0, "an outsider was dialed");

    let peer = static_peer("node-old", &node);
    observer.formations.send_modify(|all| all[0].static_peers = vec![peer]);
    observer.wait_until_synced(&node, "once it is a static peer").await;
    observer.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_with_a_wrong_secret_is_counted_until_it_is_removed() {
    let config = NodeConfig::new("stranger", "alpha", [1; 32].into());
    let outsider = MeshNode::start(config).await.unwrap();
    let PeerAddress { id, sockets } = outsider.address();
    let observer = Observer::start(FakeJournal::new(), vec![format!("{id}@{}", sockets[0])]);
    wait("the device to be counted", || observer.metrics.nodes_refused.get() == 1).await;
    observer.formations.send_modify(|all| all[0].static_peers.clear());
    wait("the device to be removed", || observer.metrics.nodes_refused.get() == 0).await;
    observer.stop().await;
    outsider.stop().await;
}

/// Waits until a device is quiet, and then until it has been idle for [`IDLE_PERIOD`]. Fails as soon as its load
/// exceeds that of an idle device.
async fn wait_until_idle(node: &MeshNode) -> Result<(), String> {
    let mut quiet = node.status();
    let mut changed_at = Instant::now();
    wait("the device to become quiet", || {
        let status = node.status();
        if status != quiet {
            quiet = status;
            changed_at = Instant::now();
        }
        changed_at.elapsed() >= QUIET_TIME
    })
    .await;

    let check_load = || {
        let status = node.status();
        let stored = status.stored - quiet.stored;
        let sent = status.bytes_sent - quiet.bytes_sent;
        if stored > 5 || sent >= 10_000 {
            return Err(format!("stored {stored} documents, sent {sent} bytes"));
        }
        Ok(())
    };
    let started = Instant::now();
    wait("an idle period", || check_load().is_err() || started.elapsed() >= IDLE_PERIOD).await;
    check_load()
}

/// Runs in real time, because Iroh compares Tokio's timers with the system's clock and spins if a test pauses Tokio's.
/// The tests in `device` cover the timing of probes and checks with an injected clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_mesh_puts_almost_no_load_on_its_devices() {
    let profile = PeatMesh { pushes: true, polls: false, ..PeatMesh::default() };
    let node = node("node-a", |config| config.peer_profile = PeerProfile::PeatMesh(profile)).await;
    put_all(&node, 300);
    let observer = Observer::start(FakeJournal::new(), vec![static_peer("node-a", &node)]);
    observer.wait_until_synced(&node, "everything").await;
    // The backlog is followed by one more request for all documents, which may interrupt the first attempt.
    if wait_until_idle(&node).await.is_err() {
        wait_until_idle(&node).await.unwrap();
    }
    observer.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polling_device_does_not_open_its_circuit_breaker_for_the_gateway() {
    // The device tolerates more failures than by default, because the machine may be busy.
    let profile = PeatMesh { pushes: true, failures_max: 30, ..PeatMesh::default() };
    let node = node("node-a", |config| config.peer_profile = PeerProfile::PeatMesh(profile)).await;
    put_all(&node, 150);
    let observer = Observer::start(FakeJournal::new(), vec![static_peer("node-a", &node)]);
    observer.wait_until_synced(&node, "everything").await;
    let offered = node.status().pushed;
    wait("three rounds of offers", || {
        assert_eq!(node.status().blocked_peers, 0, "{}", node.status());
        node.status().pushed >= offered + 300
    })
    .await;
    put(&node, "docs:new".into(), 1);
    observer.wait_until_synced(&node, "the new document").await;
    observer.stop().await;
    node.stop().await;
}

//! The schedule on which devices that use peat-protocol send their documents.
//!
//! | when | what | through limiter and breaker |
//! |---|---|---|
//! | 50 ms and 500 ms after a peer has connected | everything | yes |
//! | a document was stored, and not pushed in the last 2 s | that document | yes |
//! | 50 ms after a document was stored | all that were stored meanwhile, in a batch | no |
//!
//! A document also counts as stored when a peer sends or acknowledges it.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use iroh::EndpointId;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, interval, sleep, sleep_until, timeout_at};

use super::{Event, ReleasedPeer, sync};
use crate::clock::now_ms;

/// Delays from a peer's connection to the first and the second push of all documents.
const FIRST_PUSH_DELAY: Duration = Duration::from_millis(50);
const SECOND_PUSH_DELAY: Duration = Duration::from_millis(500);
/// Cooldown after a document is pushed.
const PUSH_PAUSE: Duration = Duration::from_secs(2);
/// Collection time and maximum number of documents for a batch.
const BATCH_DELAY: Duration = Duration::from_millis(50);
const BATCH_DOCUMENTS_MAX: usize = 20;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The first byte of a heartbeat.
const HEARTBEAT: u8 = 1;

/// Pushes everything to a peer that has just connected, twice.
pub(super) async fn initial_push(published: ReleasedPeer, peer: EndpointId) {
    let begin = Instant::now();
    sleep(FIRST_PUSH_DELAY).await;
    published.send_tombstones(&peer).await;
    published.offer_all(&peer).await;
    sleep_until(begin + SECOND_PUSH_DELAY).await;
    // Documents that the peer hasn't replied to yet count as failures, and five of them open the breaker.
    published.offer_all(&peer).await;
}

/// Pushes each stored document to all peers, unless it was pushed just before.
pub(super) async fn relay(published: ReleasedPeer) {
    let mut events = published.events();
    let mut pushed: HashMap<String, Instant> = HashMap::new();
    loop {
        match events.recv().await {
            Ok(Event::Stored { key, .. }) => {
                if pushed.get(&key).is_none_or(|at| at.elapsed() >= PUSH_PAUSE) {
                    pushed.insert(key.clone(), Instant::now());
                    published.offer_to_all(&key).await;
                }
            }
            Ok(Event::Deleted(_)) => {
                for peer in published.node.connected_peers() {
                    published.send_tombstones(&peer).await;
                }
            }
            Ok(Event::FullSyncRequested) => published.request_full_sync().await,
            // Missed events are not recovered.
            Err(_) => {}
        }
    }
}

/// Sends stored documents in batches to all peers.
pub(super) async fn batch(published: ReleasedPeer) {
    let mut events = published.events();
    loop {
        let mut keys = BTreeSet::new();
        note(&published, &mut keys, events.recv().await);
        let end = Instant::now() + BATCH_DELAY;
        while (1..BATCH_DOCUMENTS_MAX).contains(&keys.len())
            && let Ok(event) = timeout_at(end, events.recv()).await
        {
            note(&published, &mut keys, event);
        }
        send(&published, &keys, &published.node.connected_peers()).await;
    }
}

/// Collects the keys to send. After missed events, collects all keys.
fn note(published: &ReleasedPeer, keys: &mut BTreeSet<String>, event: Result<Event, RecvError>) {
    match event {
        Ok(Event::Stored { key, .. }) => {
            keys.insert(key);
        }
        Ok(_) => {}
        Err(_) => keys.extend(published.node.lock().documents.keys().cloned()),
    }
}

/// Sends everything to one peer.
pub(super) async fn send_all(published: &ReleasedPeer, peer: EndpointId) {
    let keys = published.node.lock().documents.keys().cloned().collect();
    send(published, &keys, &[peer]).await;
}

async fn send(published: &ReleasedPeer, keys: &BTreeSet<String>, peers: &[EndpointId]) {
    let keys: Vec<&String> = keys.iter().collect();
    for keys in keys.chunks(BATCH_DOCUMENTS_MAX) {
        let frames = published.node.lock().fresh_frames(keys.iter().copied());
        let batch = sync::batch(&frames);
        for peer in peers {
            published.send_in_channel(peer, batch.clone()).await;
        }
    }
}

/// Sends every peer the current time every 5 s, on a unidirectional stream.
pub(super) async fn send_heartbeats(published: ReleasedPeer) {
    let mut ticks = interval(HEARTBEAT_INTERVAL);
    loop {
        ticks.tick().await;
        for peer in published.node.connected_peers() {
            let connection = published.node.lock().peers.connection(&peer);
            let Some(connection) = connection else { continue };
            let Ok(mut stream) = connection.open_uni().await else { continue };
            let mut heartbeat = vec![HEARTBEAT];
            heartbeat.extend(now_ms().to_be_bytes());
            // It doesn't matter if the peer ignores the heartbeat.
            drop(stream.write_all(&heartbeat).await);
        }
    }
}

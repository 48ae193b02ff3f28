//! Raw QUIC peers that read and reply only as a test directs.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use automerge::AutoCommit;
use automerge::sync::{State, SyncDoc as _};
use automerge::transaction::Transactable as _;
use bytes::Bytes;
use iroh::endpoint::{Connection, QuicTransportConfig, presets};
use iroh::{Endpoint, EndpointAddr, RelayMode, SecretKey, TransportAddr};
use peat_gateway_mesh::batch::SyncBatch;
use peat_gateway_mesh::endpoint::{PeerAddress, SYNC_ALPN};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::frame::{Frame, FrameKind, FrameLimits, read_frame};
use peat_gateway_mesh::handshake;

use super::nodes::{FORMATION, SECRET};
use super::wait::until;

/// Returns the key of the formation.
pub fn key() -> FormationKey {
    FormationKey::from_secret(FORMATION, &SECRET).unwrap()
}

/// Opens an endpoint on loopback that allows `streams_max` open streams per connection.
pub async fn endpoint(secret: [u8; 32], streams_max: u32) -> Endpoint {
    let limits =
        QuicTransportConfig::builder().max_concurrent_bidi_streams(streams_max.into()).build();
    Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::Disabled)
        .clear_ip_transports()
        .bind_addr(SocketAddr::from(([127, 0, 0, 1], 0)))
        .unwrap()
        .transport_config(limits)
        .alpns(vec![SYNC_ALPN.to_vec()])
        .secret_key(SecretKey::from_bytes(&secret))
        .bind()
        .await
        .unwrap()
}

pub fn address(endpoint: &Endpoint) -> PeerAddress {
    PeerAddress { id: endpoint.id(), sockets: endpoint.bound_sockets() }
}

/// Connects, without authenticating.
pub async fn connect(endpoint: &Endpoint, node: &PeerAddress) -> Connection {
    let sockets = node.sockets.iter().copied().map(TransportAddr::Ip);
    endpoint.connect(EndpointAddr::from_parts(node.id, sockets), SYNC_ALPN).await.unwrap()
}

/// Accepts the next connection, and authenticates it.
pub async fn accept(endpoint: &Endpoint) -> Connection {
    let connection = endpoint.accept().await.unwrap().await.unwrap();
    let (mut send, mut receive) = connection.accept_bi().await.unwrap();
    handshake::accept(&mut send, &mut receive, &key()).await.unwrap();
    send.finish().unwrap();
    connection
}

/// Sends a frame on a stream of its own.
pub async fn send(connection: &Connection, frame: &Frame) {
    let (mut send, receive) = connection.open_bi().await.unwrap();
    send.write_all(&frame.encode().unwrap()).await.unwrap();
    send.finish().unwrap();
    drop(receive);
}

/// Returns a document with one field.
pub fn document(value: i64) -> AutoCommit {
    let mut document = AutoCommit::new();
    document.put(automerge::ROOT, "value", value).unwrap();
    document.commit();
    document
}

/// Returns the first sync message about a document.
pub fn message(key: &str, document: &mut AutoCommit) -> Frame {
    let message = document.sync().generate_sync_message(&mut State::new()).unwrap();
    Frame { key: key.to_owned(), kind: FrameKind::DeltaSync, payload: message.encode().into() }
}

/// Returns a document's snapshot.
pub fn snapshot(key: &str, document: &mut AutoCommit) -> Frame {
    let payload = Bytes::from(document.save());
    Frame { key: key.to_owned(), kind: FrameKind::StateSnapshot, payload }
}

/// The frames that a peer was sent, with batches unpacked.
#[derive(Clone, Debug, Default)]
pub struct Inbox {
    frames: Arc<Mutex<Vec<Frame>>>,
    /// The number of entries in each batch.
    batches: Arc<Mutex<Vec<usize>>>,
}

impl Inbox {
    /// Reads all streams of a connection until it closes.
    pub fn of(connection: &Connection) -> Self {
        let inbox = Self::default();
        inbox.read(connection);
        inbox
    }

    /// Also reads the frames of another connection.
    pub fn read(&self, connection: &Connection) {
        let inbox = self.clone();
        let connection = connection.clone();
        tokio::spawn(async move {
            while let Ok((send, mut receive)) = connection.accept_bi().await {
                let inbox = inbox.clone();
                tokio::spawn(async move {
                    while let Ok(Some(frame)) =
                        read_frame(&mut receive, &FrameLimits::default()).await
                    {
                        inbox.take(frame);
                    }
                    drop(send);
                });
            }
        });
    }

    fn take(&self, frame: Frame) {
        if frame.kind == FrameKind::SyncBatch {
            let entries = SyncBatch::decode(&frame.payload).unwrap().entries;
            self.batches.lock().unwrap().push(entries.len());
            self.frames.lock().unwrap().extend(entries);
        } else {
            self.frames.lock().unwrap().push(frame);
        }
    }

    /// Returns how many entries each batch had.
    pub fn batches(&self) -> Vec<usize> {
        self.batches.lock().unwrap().clone()
    }

    /// Returns the frames of one document.
    pub fn about(&self, key: &str) -> Vec<Frame> {
        self.frames.lock().unwrap().iter().filter(|frame| frame.key == key).cloned().collect()
    }

    /// Waits until a document has at least `frames` frames.
    pub async fn until(&self, key: &str, frames: usize) -> Vec<Frame> {
        until(key, async || self.about(key), |found| found.len() >= frames).await
    }
}

//! Simulated devices that imitate released versions of peat-mesh and peat-protocol.
//!
//! ```text
//!   peer's stream ──► a task: one frame ──► Replica ──► reply, on a new stream ──► the peer's stream closes
//!   poll, changes ──► Replica: breaker, limiter, sync state ──► a stream for each document
//! ```
//!
//! Each send blocks until the peer accepts another stream, and a reply keeps its request's stream open in the
//! meantime. A peer that stops reading therefore can't send either after 100 requests, and both sides
//! deadlock.

mod authentication;
pub(super) mod breaker;
mod changes;
mod channel;
mod device;
mod library;
pub(super) mod peers;
mod sync;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use iroh::EndpointId;
use iroh::endpoint::{Connection, RecvStream, SendStream};
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use super::event::Event;
use super::profile::{PeatMesh, PeatProtocol};
use super::{NodeConfig, NodeHandle, frame_bytes};
use crate::batch::SyncBatch;
use crate::endpoint::MeshEndpoint;
use crate::formation_key::FormationKey;
use crate::frame::{Frame, FrameError, FrameKind, FrameLimits, read_frame};
use crate::negentropy;
use crate::tombstone::{Direction, Tombstone};
use device::Device;
use library::Library;
use sync::{Reaction, batch};

/// Runs a peat-mesh 0.6 device until the future is dropped, which closes all of its connections.
pub(super) async fn run_library(
    node: NodeHandle,
    endpoint: MeshEndpoint,
    key: FormationKey,
    config: Arc<NodeConfig>,
    profile: PeatMesh,
) {
    let relays = profile.is_peat_node();
    let offline = CancellationToken::new();
    let published = ReleasedPeer { node, has_channels: false, relays, offline };
    let _offline = Offline(published.clone());
    Library { published, endpoint, key, config, profile }.run().await;
}

/// Runs a peat-protocol device until the future is dropped, which closes all of its connections.
pub(super) async fn run_device(
    node: NodeHandle,
    endpoint: MeshEndpoint,
    key: FormationKey,
    config: Arc<NodeConfig>,
    profile: PeatProtocol,
) {
    let published =
        ReleasedPeer { node, has_channels: true, relays: false, offline: CancellationToken::new() };
    let _offline = Offline(published.clone());
    Device { published, endpoint, key, profile, ended: Arc::default() }.run(&config.peers).await;
}

/// The behavior that all imitated library versions share. Cheap to clone.
#[derive(Clone, Debug)]
struct ReleasedPeer {
    node: NodeHandle,
    /// Whether documents are sent in batches, on one stream per peer.
    has_channels: bool,
    /// Whether a peer's change is pushed to all other peers, but not back to it.
    relays: bool,
    offline: CancellationToken,
}

/// Stops a device's background tasks and closes its connections when dropped.
struct Offline(ReleasedPeer);

impl Drop for Offline {
    fn drop(&mut self) {
        self.0.offline.cancel();
        self.0.node.lock().peers.disconnect_all();
    }
}

impl ReleasedPeer {
    /// Spawns a task that stops when the device goes offline.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(self.offline.clone().run_until_cancelled_owned(work));
    }

    /// Subscribes to the device's events. The channel never closes, because the device holds the sender.
    fn events(&self) -> broadcast::Receiver<Event> {
        self.node.lock().events.subscribe()
    }

    /// Reads the peer's streams, each in its own task, until the connection closes.
    async fn read_streams(&self, connection: &Connection) {
        let peer = connection.remote_id();
        while let Ok((mut send, receive)) = connection.accept_bi().await {
            let node = self.clone();
            self.spawn(async move {
                node.take_one_frame(peer, &mut send, receive).await;
                // Until here the stream counts against the peer's limit of open streams.
                drop(send);
            });
        }
    }

    /// Reads and handles one frame, ignoring the rest of the stream.
    async fn take_one_frame(
        &self,
        peer: EndpointId,
        send: &mut SendStream,
        mut receive: RecvStream,
    ) {
        let frame = match read_frame(&mut receive, &FrameLimits::default()).await {
            Ok(Some(frame)) => frame,
            Ok(None) | Err(FrameError::Io(_)) => return,
            Err(error) => return self.node.lock().malformed("", &error),
        };
        drop(receive);
        self.node.lock().count_received(frame_bytes(&frame));
        if frame.kind != FrameKind::SyncBatch {
            return self.process(&peer, send, &frame).await;
        }
        match SyncBatch::decode(&frame.payload) {
            Ok(batch) => {
                for entry in &batch.entries {
                    self.process(&peer, send, entry).await;
                }
            }
            Err(error) => self.node.lock().malformed(&frame.key, &error),
        }
    }

    async fn process(&self, peer: &EndpointId, stream: &mut SendStream, frame: &Frame) {
        let (reply, has_changed) = {
            let mut node = self.node.lock();
            let before = node.heads_of(&frame.key);
            (node.take(peer, frame), node.heads_of(&frame.key) != before)
        };
        if has_changed && self.relays {
            let node = self.clone();
            let key = frame.key.clone();
            let source = *peer;
            // Unlike after a local write, peat-node keeps its sync states.
            self.spawn(async move {
                for other in node.node.connected_peers().iter().filter(|other| **other != source) {
                    node.offer(other, &key).await;
                }
            });
        }
        match reply {
            Reaction::Nothing => {}
            Reaction::Frame(frame) => {
                // The reply is lost if the peer has no entry.
                if !self.send(peer, frame).await {
                    self.node.lock().counts.dropped += 1;
                }
            }
            Reaction::Response(frame) => {
                if let Ok(bytes) = frame.encode()
                    && stream.write_all(&bytes).await.is_ok()
                {
                    self.node.lock().count_sent(bytes.len());
                }
            }
            Reaction::Documents(keys) => self.send_batch(peer, &keys).await,
            Reaction::PassOn(tombstone) => self.propagate(&tombstone, Some(peer)).await,
        }
    }

    /// Sends a frame and returns whether it is in flight. Blocks while the peer accepts no more streams.
    async fn send(&self, peer: &EndpointId, frame: Frame) -> bool {
        let is_document = matches!(frame.kind, FrameKind::DeltaSync | FrameKind::StateSnapshot);
        if self.has_channels && is_document {
            return self.send_in_channel(peer, batch(&[frame])).await;
        }
        let mut header = BytesMut::new();
        match frame.encode_header(&mut header) {
            Ok(()) => self.send_alone(peer, [header.freeze(), frame.payload]).await,
            Err(_) => false,
        }
    }

    /// Sends a frame on a stream of its own.
    async fn send_alone(&self, peer: &EndpointId, frame: [Bytes; 2]) -> bool {
        let Some(connection) = self.node.lock().peers.connection(peer) else { return false };
        let Ok((mut send, mut receive)) = connection.open_bi().await else { return false };
        let bytes = frame.iter().map(Bytes::len).sum();
        for part in frame {
            if send.write_chunk(part).await.is_err() {
                return false;
            }
        }
        // The peer may already have closed either half, which isn't an error.
        drop((send.finish(), receive.stop(0_u32.into())));
        self.node.lock().count_sent(bytes);
        true
    }

    /// Sends a frame on the peer's persistent stream.
    async fn send_in_channel(&self, peer: &EndpointId, frame: [Bytes; 2]) -> bool {
        let (connection, channel) = {
            let mut node = self.node.lock();
            let Some(connection) = node.peers.connection(peer) else { return false };
            (connection, Arc::clone(&node.peers.peer(peer).channel))
        };
        let bytes = frame.iter().map(Bytes::len).sum();
        let is_sent = channel.write(&connection, frame).await;
        if is_sent {
            self.node.lock().count_sent(bytes);
        }
        is_sent
    }

    /// Starts syncing a document with a peer.
    async fn offer(&self, peer: &EndpointId, key: &str) {
        let begun = self.node.lock().begin(peer, key);
        if let Some((frame, state)) = begun {
            let is_sent = self.send(peer, frame).await;
            self.node.lock().begun(peer, key, is_sent.then_some(state));
        }
    }

    /// Starts syncing a changed document with each peer in turn.
    async fn offer_to_all(&self, key: &str) {
        self.node.lock().peers.forget_document(key);
        for peer in self.node.connected_peers() {
            self.offer(&peer, key).await;
        }
    }

    /// Starts syncing each document in turn with a peer.
    async fn offer_all(&self, peer: &EndpointId) {
        let keys: Vec<String> = self.node.lock().documents.keys().cloned().collect();
        for key in &keys {
            self.offer(peer, key).await;
        }
    }

    async fn send_tombstones(&self, peer: &EndpointId) {
        let tombstones = self.node.lock().all_tombstones();
        if let Some(frame) = tombstones {
            // Lost tombstones are resent with the next batch.
            self.send(peer, frame).await;
        }
    }

    /// Sends documents in one batch.
    async fn send_batch(&self, peer: &EndpointId, keys: &[String]) {
        let batch = self.node.lock().batch_for(peer, keys);
        if let Some(batch) = batch {
            let is_sent = self.send_alone(peer, batch).await;
            self.node.lock().batched(peer, keys, is_sent);
        }
    }

    /// Sends a tombstone to every peer but its sender, unless the tombstone is directional.
    async fn propagate(&self, tombstone: &Tombstone, from: Option<&EndpointId>) {
        if matches!(tombstone.direction, Direction::UpOnly | Direction::DownOnly) {
            return;
        }
        let Ok(frame) = tombstone.to_frame() else { return };
        for peer in self.node.connected_peers() {
            if Some(&peer) != from {
                self.send(&peer, frame.clone()).await;
            }
        }
    }

    async fn request_full_sync(&self) {
        for peer in self.node.connected_peers() {
            self.send(&peer, negentropy::empty_init()).await;
        }
    }
}

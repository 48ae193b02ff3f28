//! The per-peer state of an imitated library version, which is independent of any one connection.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use automerge::sync::State;
use iroh::EndpointId;
use iroh::endpoint::Connection;

use super::breaker::Breaker;
use super::channel::Channel;
use crate::node::Pacing;
use crate::node::limiter::Limiter;

/// The device's peers, by endpoint ID.
#[derive(Debug)]
pub(in crate::node) struct Peers {
    pacing: Pacing,
    failures_max: u32,
    known: BTreeMap<EndpointId, Peer>,
}

/// The state of one peer. Rate limits and failure counts outlast the peer's connections.
#[derive(Debug)]
pub(in crate::node) struct Peer {
    entry: Option<Entry>,
    pub(in crate::node) states: HashMap<String, State>,
    pub(in crate::node) limiter: Limiter,
    pub(in crate::node) breaker: Breaker,
    pub(in crate::node) channel: Arc<Channel>,
}

/// A peer's current connection.
#[derive(Debug)]
struct Entry {
    connection: Connection,
    /// Whether documents may be sent.
    is_authenticated: bool,
}

impl Entry {
    fn uses(&self, connection: &Connection) -> bool {
        self.connection.stable_id() == connection.stable_id()
    }

    fn is_alive(&self) -> bool {
        self.connection.close_reason().is_none()
    }
}

impl Peers {
    pub(in crate::node) fn new(pacing: Pacing, failures_max: u32) -> Self {
        Self { pacing, failures_max, known: BTreeMap::new() }
    }

    pub(in crate::node) fn peer(&mut self, id: &EndpointId) -> &mut Peer {
        let pacing = self.pacing;
        let failures_max = self.failures_max;
        self.known.entry(*id).or_insert_with(|| Peer {
            entry: None,
            states: HashMap::new(),
            limiter: Limiter::new(pacing),
            breaker: Breaker::new(failures_max),
            channel: Arc::default(),
        })
    }

    /// Makes a connection the peer's current one, replacing any other.
    pub(super) fn enter(&mut self, connection: Connection, is_authenticated: bool) {
        let peer = self.peer(&connection.remote_id());
        peer.entry = Some(Entry { connection, is_authenticated });
    }

    /// Allows sending documents on a connection, if that is still the peer's current connection.
    pub(super) fn mark_authenticated(&mut self, connection: &Connection) {
        let entry = self.peer(&connection.remote_id()).entry.as_mut();
        if let Some(entry) = entry.filter(|entry| entry.uses(connection)) {
            entry.is_authenticated = true;
        }
    }

    /// Removes the peer's connection and resets its sync states.
    pub(super) fn remove(&mut self, id: &EndpointId) {
        let peer = self.peer(id);
        peer.entry = None;
        peer.states.clear();
    }

    /// Removes a peer's connection, but only if it is the current one.
    pub(super) fn remove_only(&mut self, connection: &Connection) {
        let id = connection.remote_id();
        if self.peer(&id).entry.as_ref().is_some_and(|entry| entry.uses(connection)) {
            self.remove(&id);
        }
    }

    /// Drops all connections. A connection closes unless another task holds it.
    pub(super) fn disconnect_all(&mut self) {
        for peer in self.known.values_mut() {
            peer.entry = None;
            peer.states.clear();
            peer.channel = Arc::default();
        }
    }

    /// Returns the connection to a peer, even if its handshake isn't complete.
    pub(super) fn entered(&self, id: &EndpointId) -> Option<&Connection> {
        let entry = self.known.get(id)?.entry.as_ref()?;
        entry.is_alive().then_some(&entry.connection)
    }

    /// Returns the connection on which a peer is sent documents.
    pub(super) fn connection(&self, id: &EndpointId) -> Option<Connection> {
        let entry = self.known.get(id)?.entry.as_ref()?;
        (entry.is_authenticated && entry.is_alive()).then(|| entry.connection.clone())
    }

    /// Returns the peers that have a connection, and so are sent documents.
    pub(in crate::node) fn connected(&self) -> impl Iterator<Item = EndpointId> {
        self.known.keys().copied().filter(move |id| self.connection(id).is_some())
    }

    /// Returns how many peers have an open circuit breaker, and so are offered nothing.
    pub(in crate::node) fn blocked(&self) -> usize {
        self.known.values().filter(|peer| peer.breaker.is_open()).count()
    }

    /// Resets a document's sync state for every peer.
    pub(in crate::node) fn forget_document(&mut self, key: &str) {
        for peer in self.known.values_mut() {
            peer.states.remove(key);
        }
    }
}

//! The API for reading and writing a simulated device's documents, and for inspecting its status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use automerge::ChangeHash;
use iroh::EndpointId;

use super::change::Change;
use super::document::DocumentError;
use super::failures::{LinkFailure, LinkFailures};
use super::replica::Replica;
use super::status::{DocumentState, Status};
use crate::tombstone::Tombstone;

/// Reads and writes a device's documents. Cheap to clone. Remains usable, without links, after the device
/// stops.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    replica: Arc<Mutex<Replica>>,
    pub(super) failures: LinkFailures,
}

impl NodeHandle {
    pub(super) fn new(replica: Replica) -> Self {
        Self { replica: Arc::new(Mutex::new(replica)), failures: LinkFailures::default() }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Replica> {
        // A panic is reported by the task that panicked; the other tasks can continue.
        self.replica.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes a change and pushes it to every peer. Returns the document's new heads.
    ///
    /// # Errors
    /// The document was deleted with a tombstone, does not exist, or has an invalid key.
    pub fn write(&self, change: &Change) -> Result<Vec<ChangeHash>, DocumentError> {
        self.lock().write(change)
    }

    /// Returns every document.
    #[must_use]
    pub fn documents(&self) -> BTreeMap<String, DocumentState> {
        self.lock().documents()
    }

    /// Returns one document.
    #[must_use]
    pub fn document(&self, key: &str) -> Option<DocumentState> {
        self.lock().document(key)
    }

    /// Returns the hashes of all changes of a document in causal order, or an empty list if it does not exist.
    #[must_use]
    pub fn all_change_hashes(&self, key: &str) -> Vec<ChangeHash> {
        self.lock().all_change_hashes(key)
    }

    /// Returns, by document, every change that `peer` has confirmed: the heads of its sync messages
    /// and their ancestors. Outlasts links, and covers only documents with full history.
    #[must_use]
    pub fn acknowledged(&self, peer: &EndpointId) -> BTreeMap<String, BTreeSet<ChangeHash>> {
        self.lock().acknowledged(peer)
    }

    /// Returns every tombstone that the device holds, ordered by document.
    #[must_use]
    pub fn tombstones(&self) -> Vec<Tombstone> {
        self.lock().tombstones()
    }

    /// Returns the connected peers.
    #[must_use]
    pub fn connected_peers(&self) -> Vec<EndpointId> {
        self.lock().connected_peers()
    }

    /// Returns why the last attempt to connect to a configured peer failed. A link that has been established
    /// since then doesn't reset the result until it closes, so check [`NodeHandle::connected_peers`] too.
    #[must_use]
    pub fn link_failure(&self, peer: &EndpointId) -> Option<LinkFailure> {
        self.failures.of(peer)
    }

    /// Returns the device's counters since it started.
    #[must_use]
    pub fn status(&self) -> Status {
        self.lock().status()
    }

    /// Requests a full sync from every connected peer, as an observer would.
    pub fn request_full_sync(&self) {
        self.lock().request_full_sync();
    }
}

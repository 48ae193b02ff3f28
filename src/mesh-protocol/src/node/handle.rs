//! The API for reading and writing a simulated device's documents, and for inspecting its status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use automerge::ChangeHash;
use iroh::EndpointId;
use serde_json::Value;

use super::document::DocumentError;
use super::failures::{LinkFailure, LinkFailures};
use super::replica::Replica;
use crate::tombstone::Tombstone;

/// A write to a device's documents.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Replaces the document's root with these fields: sets each, and deletes all other root keys.
    Put {
        /// The document, `<collection>:<id>`.
        key: String,
        /// The whole new content of the document's root.
        fields: serde_json::Map<String, Value>,
    },
    /// Stores JSON text as the bytes of the root key `data`, as peat-protocol's document API does.
    PutText {
        /// The document, `<collection>:<id>`.
        key: String,
        /// The document's new content.
        text: String,
    },
    /// Removes the document from this device without a tombstone, as peat-node does. The next write
    /// starts a new history.
    DeleteLocally {
        /// The key of the document to remove.
        key: String,
    },
    /// Soft-deletes the document: an update that sets `_deleted`, `_deleted_at` and `_deleted_reason`.
    SoftDelete {
        /// The key of the document to mark as deleted.
        key: String,
        /// The text that every peer sees in `_deleted_reason`.
        reason: String,
    },
    /// Deletes the document with a tombstone, which propagates to peers.
    Delete {
        /// The key of the document to delete.
        key: String,
        /// A reason that is sent with the tombstone.
        reason: Option<String>,
    },
}

/// A device's current state of a document.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentState {
    /// The document's Automerge heads, sorted.
    pub heads: Vec<ChangeHash>,
    /// The document's content as JSON.
    pub json: Value,
}

/// A device's counters since it started.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// Documents that the device holds.
    pub documents: usize,
    /// Tombstones that the device holds.
    pub tombstones: usize,
    /// Open links. A device that imitates a released library counts only the links that it sends on.
    pub links: usize,
    /// Peers that get no more offers because their circuit breaker is open.
    pub blocked_peers: usize,
    /// Changes that the device wrote itself.
    pub written: u64,
    /// Documents stored because a peer sent something. Released library versions store one for each sync
    /// message and snapshot, even if nothing is new.
    pub stored: u64,
    /// Frames sent.
    pub pushed: u64,
    /// Total size of the frames sent, in bytes.
    pub bytes_sent: u64,
    /// Total size of the frames received, in bytes.
    pub bytes_received: u64,
    /// Changes of documents with full history that at least one peer has confirmed.
    pub acknowledged: u64,
    /// Syncs dropped by the rate limiter or because a queue was full.
    pub dropped: u64,
    /// Frames and payloads that the device could not decode.
    pub malformed: u64,
}

impl std::fmt::Display for Status {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "links {} blocked {} documents {} tombstones {} written {} stored {} pushed {} \
             bytes_sent {} bytes_received {} acknowledged {} dropped {} malformed {}",
            self.links,
            self.blocked_peers,
            self.documents,
            self.tombstones,
            self.written,
            self.stored,
            self.pushed,
            self.bytes_sent,
            self.bytes_received,
            self.acknowledged,
            self.dropped,
            self.malformed,
        )
    }
}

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

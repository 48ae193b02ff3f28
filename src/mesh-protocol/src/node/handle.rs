//! What others may do with a node's documents, and see of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use automerge::ChangeHash;
use iroh::EndpointId;
use serde_json::Value;

use super::document::DocumentError;
use super::replica::Replica;
use crate::tombstone::Tombstone;

/// What a node writes.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Makes the document's root these fields: sets each, and deletes root keys that are missing.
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
    /// Removes the document from this node without a tombstone, as peat-node does. The next write
    /// starts a new history.
    DeleteLocally {
        /// The key of the document to remove.
        key: String,
    },
    /// Deletes softly: an update with `_deleted`, `_deleted_at` and `_deleted_reason`.
    SoftDelete {
        /// The key of the document to mark as deleted.
        key: String,
        /// The text that every peer sees in `_deleted_reason`.
        reason: String,
    },
    /// Deletes with a tombstone, which spreads.
    Delete {
        /// The key of the document to delete.
        key: String,
        /// A reason that travels with the tombstone.
        reason: Option<String>,
    },
}

/// A document as a node has it.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentState {
    /// The document's Automerge heads, sorted.
    pub heads: Vec<ChangeHash>,
    /// The document's content as JSON.
    pub json: Value,
}

/// What a node has done since it started.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// Documents that the node holds.
    pub documents: usize,
    /// Tombstones that the node knows.
    pub tombstones: usize,
    /// Open links; a node with published habits counts only the links that it sends on.
    pub links: usize,
    /// Peers that a published node offers nothing any more, since it failed too often.
    pub blocked_peers: usize,
    /// Changes that the node wrote itself.
    pub written: u64,
    /// Documents stored because a peer sent something. Published nodes store one for each sync
    /// message and snapshot, also where nothing is new.
    pub stored: u64,
    /// Frames that the node sent.
    pub pushed: u64,
    /// The bytes of all frames that the node sent.
    pub bytes_sent: u64,
    /// Bytes of the frames that the node received.
    pub bytes_received: u64,
    /// Changes of documents with full history that at least one peer has confirmed.
    pub acknowledged: u64,
    /// Syncs that its limiter or a full queue dropped.
    pub dropped: u64,
    /// Frames and payloads that the node could not read.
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

/// Reads and writes a node's documents. Cheap to clone; outlives the node, then without links.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    replica: Arc<Mutex<Replica>>,
}

impl NodeHandle {
    pub(super) fn new(replica: Replica) -> Self {
        Self { replica: Arc::new(Mutex::new(replica)) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Replica> {
        // A panic is reported by the task that panicked; the other tasks may go on.
        self.replica.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes a change and pushes it to every peer. Returns the document's new heads.
    ///
    /// # Errors
    /// The document was deleted with a tombstone, does not exist, or has no valid key.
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

    /// Returns the hashes of all changes of a document, in causal order; none if it does not exist.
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

    /// Returns every tombstone that the node knows, by document.
    #[must_use]
    pub fn tombstones(&self) -> Vec<Tombstone> {
        self.lock().tombstones()
    }

    /// Returns the peers to which there is a link.
    #[must_use]
    pub fn connected_peers(&self) -> Vec<EndpointId> {
        self.lock().connected_peers()
    }

    /// Returns the node's counters since its start.
    #[must_use]
    pub fn status(&self) -> Status {
        self.lock().status()
    }

    /// Asks every connected peer for everything it has, as an observer would.
    pub fn ask_for_everything(&self) {
        self.lock().ask_for_everything();
    }
}

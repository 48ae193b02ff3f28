//! The events by which a replica wakes the tasks of a published node.

use crate::tombstone::Tombstone;

/// How many events a slow task may miss; then it misses the oldest.
pub(super) const EVENTS_MAX: usize = 8192;

/// What happened to a node's documents.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// A document was stored.
    Stored {
        /// The document's key.
        key: String,
        /// Whether the node wrote the document, and not a peer.
        is_own: bool,
    },
    /// The node deleted a document.
    Deleted(Tombstone),
    /// Every peer is to be asked for everything.
    Asked,
}

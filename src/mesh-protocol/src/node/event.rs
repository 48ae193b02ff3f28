//! Events with which a replica wakes the tasks that imitate a released library version.

use crate::tombstone::Tombstone;

/// Maximum number of events that a slow task may lag behind. Beyond it, the task misses the oldest.
pub(super) const EVENTS_MAX: usize = 8192;

/// A change to a device's documents.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// A document was stored.
    Stored {
        /// The document's key.
        key: String,
        /// Whether the device wrote the document itself, rather than receiving it from a peer.
        is_own: bool,
    },
    /// The device deleted a document.
    Deleted(Tombstone),
    /// A full sync must be requested from every peer.
    FullSyncRequested,
}

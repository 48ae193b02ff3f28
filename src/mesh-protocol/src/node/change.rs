//! The writes that a simulated device can make.

use serde_json::Value;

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

//! Event payloads for documents of which a sink may receive only some versions.

use serde::{Deserialize, Serialize};

/// Every write of a mesh node to a latest-only document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionsWritten {
    /// The document's key.
    pub document: String,
    /// The hashes of the changes, oldest first.
    pub changes: Vec<String>,
    /// The hash of the content after each change.
    pub contents: Vec<String>,
    /// Whether the node has deleted the document.
    pub is_deleted: bool,
}

/// What a document's only writer wrote, and what a sink received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RelayedSeen {
    /// The document's key.
    pub document: String,
    /// Whether a policy lets the document expire.
    pub expires: bool,
    /// The values of its version field, oldest first.
    pub written: Vec<u64>,
    /// The times at which the writer deleted it, on the same scale.
    #[serde(default)]
    pub deleted: Vec<u64>,
    /// How long it lives without an update, in ms; 0 if that wasn't recorded.
    #[serde(default)]
    pub lifetime_ms: u64,
    /// The sink's events, in order.
    pub shown: Vec<VersionShown>,
}

/// One event of a [`RelayedSeen`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct VersionShown {
    /// The value of the version field; `None` for a deletion.
    pub version: Option<u64>,
    /// The event's Unix time in ms, by the cluster's clock.
    pub at: u64,
    /// Whether the deletion is an expiry.
    pub is_expiry: bool,
    /// Whether the event is marked as diverged.
    pub is_diverged: bool,
}

impl RelayedSeen {
    /// Whether the events end with the last write, followed by its expiry if the document expires.
    pub(crate) fn is_final(&self) -> bool {
        let mut latest = self.shown.iter().rev();
        (!self.expires || latest.next().is_some_and(|last| last.is_expiry))
            && latest.next().and_then(|last| last.version) == self.written.last().copied()
    }
}

//! What a simulated device reports about its documents and its activity.

use automerge::ChangeHash;
use serde_json::Value;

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

//! Checkpoints of documents, and the retention of their history (ADR 0029).
//!
//! ```text
//!   document sequence   0 ········· floor ············ checkpoint ········· newest
//!   DocumentBase        Automerge chunks; after a trim, a checkpoint at the floor
//!   DocumentChange                    ├────────── retained history ──────────┤
//!   DocumentCheckpoint                                     ● loading starts here
//! ```

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::Hash32;

/// The number of a document's newest events that retention never trims or forgets.
pub const EVENTS_KEPT: u64 = 256;
/// Minimum value of [`HistoryRetention::age_ms`].
pub const HISTORY_AGE_MS_MIN: u64 = 1000;
/// Minimum value of [`HistoryRetention::bytes`].
pub const HISTORY_BYTES_MIN: u64 = 1024;

/// How much document history an organization keeps. A stored setting has at least one limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct HistoryRetention {
    /// Changes that arrived more than this many milliseconds ago are trimmed.
    #[n(0)]
    pub age_ms: Option<u64>,
    /// The limit on [`HistoryUsage::bytes`]. Above it, the largest histories are trimmed.
    #[n(1)]
    pub bytes: Option<u64>,
}

impl HistoryRetention {
    /// Returns whether this setting can delete history that `current` keeps. `None` keeps everything.
    pub fn is_stricter_than(self, current: Option<Self>) -> bool {
        let current = current.unwrap_or_default();
        [(self.age_ms, current.age_ms), (self.bytes, current.bytes)]
            .into_iter()
            .any(|(new, old)| new.is_some_and(|new| old.is_none_or(|old| new < old)))
    }
}

// This text is stored in audit entries, so changing it requires a new cluster version.
impl std::fmt::Display for HistoryRetention {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // An approver must be able to tell days from minutes, so exact values get the largest unit.
        let exact = |value: u64, units: [(u64, &str); 4], smallest: &str| {
            let unit = units.into_iter().find(|(size, _)| value.is_multiple_of(*size));
            let (size, name) = unit.unwrap_or((1, smallest));
            format!("{} {name}", value / size)
        };
        let times = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
        let sizes = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
        let age = self.age_ms.map(|ms| exact(ms, times, "ms"));
        let size = self.bytes.map(|bytes| exact(bytes, sizes, "bytes"));
        f.write_str(&age.into_iter().chain(size).collect::<Vec<_>>().join(" and "))
    }
}

/// The leader's latest measurement of an organization's documents. It is stored only when it changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct HistoryUsage {
    /// Total size of the documents, their checkpoints and their indexes, before compression.
    #[n(0)]
    pub bytes: u64,
    /// The part of `bytes` that the indexes of changes and events take.
    #[n(1)]
    pub index_bytes: u64,
    /// Unix time in ms at which the oldest retained change arrived.
    #[n(2)]
    pub oldest_at: Option<u64>,
    /// Whether `bytes` exceeds [`HistoryRetention::bytes`] although nothing more can be trimmed.
    #[n(3)]
    pub over_limit: bool,
    /// Unix time in ms of the measurement.
    #[n(4)]
    pub measured_at: u64,
}

/// Describes a cached copy of a document's state, from which loading starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DocumentCheckpoint {
    /// The last document sequence that the checkpoint covers.
    #[n(0)]
    pub through: u64,
    /// The checkpoint's size, which is not part of [`super::Document::bytes`].
    #[n(1)]
    pub bytes: u64,
    /// The number of changes that loading replays after the checkpoint. It may be too low, because an event
    /// that was committed while the checkpoint was prepared counts as one change.
    #[n(2)]
    pub later_changes: u64,
    /// The size of the changes that were committed after the checkpoint was stored.
    #[n(3)]
    pub later_bytes: u64,
}

/// The point up to which a document's history may be gone. Once set, it is never removed or lowered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Floor {
    /// Index rows at or below this document sequence may have been deleted.
    #[n(0)]
    pub sequence: u64,
    /// The heads of the trimmed changes, sorted. Non-empty exactly while the base is a checkpoint.
    #[n(1)]
    pub heads: Vec<Hash32>,
    /// An event after this sequence has index rows at its own sequence for all changes that it stores. An
    /// earlier event may store a change whose index row is older than the event.
    #[n(2)]
    pub exact_after: u64,
}

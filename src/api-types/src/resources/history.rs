//! API types for the size and the retention of an organization's document history.

use peat_gateway_state::record::{HistoryRetention, HistoryUsage};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Limits on the history of an organization's documents, of which at least one must be set. History beyond either
/// limit is deleted permanently. Each document keeps its current content and its newest 256 events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HistoryRetentionBody {
    /// The maximum age of a change in ms, counted from its arrival; at least 10 s. It should exceed the longest
    /// time that a device is offline. If absent, age is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age_ms: Option<u64>,
    /// The maximum size of all documents with their history and kept versions, in bytes; at least 64 KiB. If absent, size is
    /// unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
}

impl HistoryRetentionBody {
    /// Returns whether this setting can delete history that `current` keeps. `None` keeps everything.
    pub fn is_stricter_than(&self, current: Option<&Self>) -> bool {
        HistoryRetention::from(*self).is_stricter_than(current.copied().map(Into::into))
    }
}

impl From<HistoryRetentionBody> for HistoryRetention {
    fn from(body: HistoryRetentionBody) -> Self {
        Self { age_ms: body.max_age_ms, bytes: body.max_bytes }
    }
}

impl From<HistoryRetention> for HistoryRetentionBody {
    fn from(retention: HistoryRetention) -> Self {
        Self { max_age_ms: retention.age_ms, max_bytes: retention.bytes }
    }
}

/// The size and the retention of an organization's document history.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryView {
    /// The limits; null if all history is kept.
    pub retention: Option<HistoryRetentionBody>,
    /// The leader's latest measurement; null if there are no documents or they haven't been measured yet.
    pub usage: Option<HistoryUsageView>,
    /// The organization's revision, for `If-Match`.
    pub revision: u64,
}

/// How much storage an organization's documents and their history use on each node, before compression.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryUsageView {
    /// The size of the documents, their history, kept versions, checkpoints and indexes, which `max_bytes` limits.
    pub bytes: u64,
    /// The part of `bytes` that is the index of change hashes.
    pub index_bytes: u64,
    /// Unix time in ms at which the oldest retained change arrived; null if unknown.
    pub oldest_at: Option<u64>,
    /// Whether the data that is always kept exceeds `max_bytes`. Writes are still accepted.
    pub over_limit: bool,
    /// Unix time in ms of the measurement. The leader measures about every minute, and records only a result that
    /// has changed.
    pub measured_at: u64,
}

impl From<HistoryUsage> for HistoryUsageView {
    fn from(usage: HistoryUsage) -> Self {
        let HistoryUsage { bytes, index_bytes, oldest_at, over_limit, measured_at } = usage;
        Self { bytes, index_bytes, oldest_at, over_limit, measured_at }
    }
}

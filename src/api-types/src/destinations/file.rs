//! The settings of file sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Writes events to NDJSON files on the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FileSink {
    /// Directory name: 1 to 128 letters, digits, `_` and `-`.
    pub name: String,
    /// Rotates the file before it exceeds this size in bytes (4 KiB to 1 TiB). Defaults to 256 MiB. With a bucket or
    /// partitions, events are written once this much has accumulated (at most 256 MiB, and 64 MiB by default).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotate_bytes: Option<u64>,
    /// Rotates the file once it reaches this age in milliseconds (1 second to 1 year). No limit by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotate_ms: Option<u64>,
}

impl FileSink {
    /// The default of `rotate_bytes`.
    pub const DEFAULT_ROTATE_BYTES: u64 = 256 << 20;
}

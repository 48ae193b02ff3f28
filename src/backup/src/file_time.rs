//! The modification times of files at the destination of backups.

use std::time::{SystemTime, UNIX_EPOCH};

/// Converts a time to Unix seconds.
pub(super) fn unix_seconds(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

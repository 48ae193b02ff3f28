//! Chooses where a node keeps its recovery log.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{self, PathBuf};

use peat_gateway_config::Config;

/// Returns the destination of backups or, without one, a directory beside the data directory. That outlasts a restore on this
/// machine, which replaces the data directory, and its absence blocks the release on any other.
pub(super) fn destination(config: &Config) -> PathBuf {
    if let Some(backups) = &config.backup.dir {
        return backups.clone();
    }
    let data_dir = &config.gateway.data_dir;
    // This also drops a final slash.
    let absolute: PathBuf =
        path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone()).components().collect();
    let mut beside = absolute.into_os_string();
    beside.push("-recovery");
    // The data directory may be a volume in a read-only file system.
    match DirBuilder::new().recursive(true).mode(0o700).create(&beside) {
        Ok(()) => beside.into(),
        Err(_) => data_dir.join("recovery"),
    }
}

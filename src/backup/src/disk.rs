//! Tells whether the backups' disk is mounted.
//!
//! The path of a disk that isn't mounted is an ordinary, empty directory. Backups there would be lost with the node, and
//! a replacement would conclude that there has never been a cluster.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf, absolute};

use peat_gateway_config::{BucketUrl, Config};
use thiserror::Error;

/// A backup directory that must have a file system of its own.
#[derive(Clone, Debug)]
pub struct SeparateDisk {
    directory: PathBuf,
    data_dir: PathBuf,
}

/// The backup directory is on the file system of the data or of `/`.
#[derive(Debug, Error)]
#[error(
    "the disk for {} isn't mounted; mount it, or set backup.separate_disk to false to use the node's own disk",
    .0.display()
)]
pub struct NotMounted(PathBuf);

impl SeparateDisk {
    /// Returns `None` unless the configuration requires one.
    pub fn of(config: &Config) -> Option<Self> {
        let directory = config.backup.dir.clone().filter(|_| config.backup.separate_disk)?;
        let is_directory = matches!(BucketUrl::parse(&directory), Ok(None));
        is_directory.then(|| Self { directory, data_dir: config.gateway.data_dir.clone() })
    }

    /// Checks that the disk is mounted. Blocks.
    ///
    /// # Errors
    /// It isn't.
    pub fn check(&self) -> Result<(), NotMounted> {
        let own = [device(&self.data_dir), device(Path::new("/"))];
        if own.contains(&device(&self.directory)) {
            return Err(NotMounted(self.directory.clone()));
        }
        Ok(())
    }
}

/// Returns the device that has a path, or would have it once it is created.
fn device(path: &Path) -> Option<u64> {
    absolute(path).ok()?.ancestors().find_map(|one| Some(fs::metadata(one).ok()?.dev()))
}

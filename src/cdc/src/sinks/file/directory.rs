//! Stores the objects of the partitioned layout on the leader's disk.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::partitions::Store;
use super::writer::{WriteError, create_directory, failed, sync_directory};
use crate::sinks::Failure;

/// The suffix of a file that is being written. Readers that look for the objects' suffix don't see it.
pub(super) const PARTIAL_SUFFIX: &str = ".partial";

/// A sink's directory.
pub(super) struct Directory(pub(super) PathBuf);

impl Store for Directory {
    async fn put(&self, path: String, content: Vec<u8>) -> Result<(), Failure> {
        let path = self.0.join(path);
        match tokio::task::spawn_blocking(move || write(&path, &content)).await {
            Ok(result) => result.map_err(|error| Failure::down(error.to_string())),
            Err(error) => Err(Failure::down(error.to_string())),
        }
    }
}

fn write(path: &Path, content: &[u8]) -> Result<(), WriteError> {
    let folder = path.parent().unwrap_or(path);
    create_directory(folder)?;
    // Two leaders may share the directory for a moment.
    let partial = folder.join(format!(".{:016x}{PARTIAL_SUFFIX}", fastrand::u64(..)));
    let written = File::create(&partial).and_then(|mut file| {
        file.write_all(content)?;
        file.sync_data()?;
        std::fs::rename(&partial, path)
    });
    if let Err(error) = written {
        // Best effort: the retention removes what remains.
        std::fs::remove_file(&partial).ok();
        return Err(failed("write", path, error));
    }
    sync_directory(folder)
}

//! Stores the objects of the partitioned layout on the leader's disk.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::authors;
use super::partitions::{Store, is_hex_id};
use super::writer::{WriteError, create_directory, failed, sync_directory};
use crate::sinks::Failure;

/// The suffix of a file that is being written. Readers that look for the objects' suffix don't see it.
const PARTIAL_SUFFIX: &str = ".partial";

/// A sink's directory.
pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// The sink that is recorded in each file's [`authors`].
    pub(super) author: String,
}

impl Store for Directory {
    async fn put(&self, path: String, content: Vec<u8>) -> Result<(), Failure> {
        let path = self.path.join(path);
        let author = self.author.clone();
        match tokio::task::spawn_blocking(move || write(&path, &content, author)).await {
            Ok(result) => result.map_err(|error| Failure::down(error.to_string())),
            Err(error) => Err(Failure::down(error.to_string())),
        }
    }
}

/// Whether a file that is being written has such a name.
pub(super) fn is_partial_name(name: &str) -> bool {
    name.strip_prefix('.').and_then(|rest| rest.strip_suffix(PARTIAL_SUFFIX)).is_some_and(is_hex_id)
}

fn write(path: &Path, content: &[u8], author: String) -> Result<(), WriteError> {
    let folder = path.parent().unwrap_or(path);
    create_directory(folder)?;
    // Two leaders may share the directory for a moment.
    let partial = folder.join(format!(".{:016x}{PARTIAL_SUFFIX}", fastrand::u64(..)));
    let written = File::create(&partial).and_then(|mut file| {
        // Another sink may have stored the same events under this name.
        let mut authors = authors::read(path).ok().flatten().unwrap_or_default();
        authors.insert(author);
        authors::write(&file, &authors);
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

//! The `dev` data directory, which is identified by a marker file and locked by one process.
//!
//! ```text
//!   DIR/.peat-dev           marker and lock file
//!   DIR/dev.json            ports that later runs reuse
//!   DIR/tls/                CA and node certificates
//!   DIR/secrets/            key-encryption key, cluster token
//!   DIR/node-1/{data,pid,log} …
//!   DIR/devices/NAME/       each device's documents
//!   DIR/sink/               output of the file sink
//! ```

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peat_gateway_cli::tool::replace_private_file;

use super::DevError;

/// The file that marks a directory as created by `dev`. It also serves as the lock file.
const MARKER: &str = ".peat-dev";
/// The contents of the marker file.
const MARKER_TEXT: &str =
    "made by `peat-gateway dev`; `--fresh` deletes everything in this directory\n";

/// The locked directory. The lock is released when the process exits, for any reason.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Opens or creates the directory, and empties it if `fresh` is set.
    ///
    /// # Errors
    /// The directory is in use by another `dev` or contains unrelated files, or a file system operation fails.
    pub(super) fn open(path: &Path, fresh: bool) -> Result<Self, DevError> {
        let failed = |what: &str, source| DevError::Directory {
            path: path.to_owned(),
            action: what.to_owned(),
            source,
        };
        std::fs::create_dir_all(path).map_err(|error| failed("create", error))?;
        // Children may have a different working directory, so they must be given absolute paths.
        let path = path.canonicalize().map_err(|error| failed("open", error))?;
        let marker = path.join(MARKER);
        let has_marker = marker.exists();
        let mut entries = std::fs::read_dir(&path).map_err(|error| failed("read", error))?;
        if !has_marker && entries.next().is_some() {
            return Err(DevError::NotOurs { path });
        }
        let lock = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&marker)
            .map_err(|error| failed("open", error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(DevError::InUse { path }),
            Err(TryLockError::Error(error)) => return Err(failed("lock", error)),
        }
        if !has_marker {
            std::fs::write(&marker, MARKER_TEXT).map_err(|error| failed("mark", error))?;
        }
        if fresh {
            empty(&path).map_err(|error| failed("empty", error))?;
        }
        Ok(Self { path, _lock: lock })
    }

    /// Returns the absolute path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a subdirectory's path, creating it if necessary. Only the owner can access it.
    ///
    /// # Errors
    /// A file system operation fails.
    pub(super) fn subdirectory(&self, name: &str) -> Result<PathBuf, DevError> {
        let path = self.path.join(name);
        let made = std::fs::create_dir_all(&path)
            .and_then(|()| std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)));
        made.map_err(|source| DevError::Directory {
            path: path.clone(),
            action: "create".into(),
            source,
        })?;
        Ok(path)
    }
}

/// Deletes everything except the marker file, which holds the lock.
fn empty(path: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name() == MARKER {
            continue;
        }
        if entry.file_type()?.is_dir() {
            std::fs::remove_dir_all(entry.path())?;
        } else {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Atomically writes a file that only its owner can read.
///
/// # Errors
/// A file system operation fails.
pub(super) fn write_private(path: &Path, content: &[u8]) -> Result<(), DevError> {
    replace_private_file(path, content).map_err(|source| DevError::Directory {
        path: path.to_owned(),
        action: "write".into(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_used_by_one_process_at_a_time() {
        let root = tempfile::tempdir().unwrap();
        let first = Directory::open(root.path(), false).unwrap();
        assert!(matches!(Directory::open(root.path(), true), Err(DevError::InUse { .. })));
        drop(first);
        Directory::open(root.path(), false).unwrap();
    }

    #[test]
    fn fresh_empties_only_a_directory_that_is_marked() {
        let root = tempfile::tempdir().unwrap();
        let strange = root.path().join("photos");
        std::fs::create_dir(&strange).unwrap();
        std::fs::write(strange.join("cat"), "").unwrap();
        assert!(matches!(Directory::open(&strange, true), Err(DevError::NotOurs { .. })));
        assert!(strange.join("cat").exists());

        let ours = root.path().join("ours");
        drop(Directory::open(&ours, false).unwrap());
        std::fs::create_dir(ours.join("node-1")).unwrap();
        std::fs::write(ours.join("node-1/log"), "x").unwrap();
        drop(Directory::open(&ours, false).unwrap());
        assert!(ours.join("node-1/log").exists(), "without --fresh nothing is deleted");
        let _lock = Directory::open(&ours, true).unwrap();
        assert!(!ours.join("node-1").exists());
        assert!(matches!(Directory::open(&ours, true), Err(DevError::InUse { .. })));
    }
}

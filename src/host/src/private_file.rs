//! Files that only their owner may read.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// Replaces a file atomically: a crash leaves either the old or the new version.
///
/// # Errors
/// Any I/O error.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    // Remove any leftover from a crash.
    drop(std::fs::remove_file(&unfinished));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    file.write_all(content)?;
    file.sync_all()?;
    std::fs::rename(&unfinished, path)
}

/// Creates a file that only its owner may read, replacing the leftover of an interrupted
/// attempt.
///
/// # Errors
/// The file can't be created.
pub fn create(part: &Path) -> io::Result<File> {
    // A leftover file may have wider permissions, so it isn't reused.
    drop(std::fs::remove_file(part));
    File::options().write(true).create_new(true).mode(0o600).open(part)
}

/// Durably renames a complete, synced file to its final name.
///
/// # Errors
/// An I/O error occurred. The file may have either name.
pub fn publish(part: &Path, file: &Path) -> io::Result<()> {
    std::fs::rename(part, file)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or_else(|| Path::new(".")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_is_replaced_and_only_its_owner_may_read_it() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("secret");
        std::fs::write(&path, "old").unwrap();
        std::fs::write(path.with_extension("unfinished"), "from a crash").unwrap();
        replace(&path, b"new").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!path.with_extension("unfinished").exists());
    }
}

//! Keeps a sink directory readable to its consumers if the operator has put it inside the private data directory.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{self, Path};

/// The permission bits of the group and of everyone else.
const OTHERS: u32 = 0o077;
/// Lets others pass through a directory, but not list it.
const PASSABLE: u32 = 0o711;

/// If `sinks` is in a new data directory, makes that passable, and each of its present entries private instead.
pub(super) fn allow(data_dir: &Path, sinks: &Path) -> io::Result<()> {
    if !path::absolute(sinks)?.starts_with(path::absolute(data_dir)?) {
        return Ok(());
    }
    for entry in fs::read_dir(data_dir)? {
        let path = entry?.path();
        let closed = fs::metadata(&path).and_then(|found| {
            fs::set_permissions(&path, Permissions::from_mode(found.permissions().mode() & !OTHERS))
        });
        // A temporary file may be gone, and a volume's `lost+found` belongs to root.
        if path.is_dir() && !path.ends_with("lost+found") {
            closed?;
        }
    }
    fs::set_permissions(data_dir, Permissions::from_mode(PASSABLE))
}

//! Checks whether this node could write a file sink's files.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use peat_gateway_state::ids::OrgId;
use tokio::sync::Semaphore;

use super::{FileSink, folder};
use crate::sinks::{Invalid, NodeSettings};

/// Size of the test file. A full volume may still have room for an empty one.
const FILE_BYTES: usize = 64 << 10;
/// Maximum number of concurrent checks. Each holds a thread for as long as its volume hangs; further ones time out.
const CHECKS_MAX: usize = 16;

static CHECKS: Semaphore = Semaphore::const_new(CHECKS_MAX);

/// Writes and syncs a file in the sink's directory, or where that would be created. Leaves nothing behind.
///
/// # Errors
/// The volume is read-only, full or inaccessible, or didn't respond within `timeout`.
pub(in crate::sinks) async fn check_writable(
    sink: &FileSink,
    org: &OrgId,
    node: &NodeSettings,
    timeout: Duration,
) -> Result<(), Invalid> {
    let directory = node.file_sink_root.join(folder(sink, org)?);
    let path = directory.clone();
    let check = async {
        let permit = CHECKS.acquire().await.map_err(io::Error::other)?;
        let writing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            write_test_file(&path)
        });
        writing.await.map_err(io::Error::other)?
    };
    let result = tokio::time::timeout(timeout, check).await;
    result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map_err(|error| {
        Invalid::new("", format!("could not write to {}: {error}", directory.display()))
    })
}

fn write_test_file(directory: &Path) -> io::Result<()> {
    let existing = directory.ancestors().find(|path| path.symlink_metadata().is_ok());
    // Readers skip such a name, like that of an object that is being written.
    let name = format!(".{:016x}.partial", fastrand::u64(..));
    let path = existing.unwrap_or_else(|| Path::new(".")).join(name);
    let mut file = File::create_new(&path)?;
    std::fs::remove_file(&path)?;
    file.write_all(&vec![b'\n'; FILE_BYTES])?;
    file.sync_data()
}

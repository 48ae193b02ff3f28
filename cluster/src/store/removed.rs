//! Lets a new node start in the data directory of a node that was removed.
//!
//! An orchestrator keeps a node's volume after scaling down, and attaches it to the next node with the same
//! name. The removed node's ID must never vote again, so its data is moved to the `removed` subdirectory.

use std::fs;
use std::io;
use std::path::Path;

use super::directory::{Directory, REMOVED, sync_directory};
use crate::error::StartError;

/// The subdirectory that holds the data of the most recently removed node.
const FOLDER: &str = "removed";

/// Moves a removed node's data aside, and does nothing in any other directory. Sink files stay in place.
///
/// # Errors
/// Another process is using the directory, or a file system operation failed.
pub(crate) fn move_aside(data_dir: &Path) -> Result<(), StartError> {
    let directory = Directory::create(data_dir)?;
    let _lock = directory.lock()?;
    let Err(StartError::Removed { reason, .. }) = directory.check_not_removed() else {
        return Ok(());
    };
    directory.check_finished()?;
    let destination = data_dir.join(FOLDER);
    directory.check(move_parts(&directory, &destination), "move the removed node's data aside")?;
    tracing::info!(kept_in = %destination.display(), "{reason}; starting a new node in its data directory");
    Ok(())
}

fn move_parts(directory: &Directory, destination: &Path) -> io::Result<()> {
    fs::create_dir_all(destination)?;
    let parts = [
        directory.database(),
        directory.log(),
        directory.synced(),
        directory.peer_acks(),
        directory.out_of_service(),
        // The removal marker is moved last, so that the next startup finishes the move after a crash.
        directory.root().join(REMOVED),
    ];
    for part in parts {
        if !part.try_exists()? {
            continue;
        }
        let target = destination.join(part.file_name().unwrap_or_default());
        if target.is_dir() {
            fs::remove_dir_all(&target)?;
        }
        fs::rename(part, target)?;
        sync_directory(destination)?;
        sync_directory(directory.root())?;
    }
    Ok(())
}

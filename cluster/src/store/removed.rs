//! Lets a new node begin in the data directory of a node that was removed.
//!
//! An orchestrator keeps the volume of a node that it has scaled away, and gives that volume to the next node of
//! the same name. The removed node's id must never vote again, so its data moves into the folder `removed`.

use std::fs;
use std::io;
use std::path::Path;

use super::directory::{Directory, REMOVED, sync_directory};
use crate::error::StartError;

/// The folder that keeps the data of the node that was removed last.
const FOLDER: &str = "removed";

/// Moves a removed node's data aside; leaves every other directory as it is. Files of sinks stay in place.
///
/// # Errors
/// Another process uses the directory, or the file system refuses.
pub(crate) fn put_aside(data_dir: &Path) -> Result<(), StartError> {
    let directory = Directory::create(data_dir)?;
    let _lock = directory.lock()?;
    let Err(StartError::Removed { reason, .. }) = directory.check_not_removed() else {
        return Ok(());
    };
    directory.check_finished()?;
    let aside = data_dir.join(FOLDER);
    directory.check(move_parts(&directory, &aside), "put the removed node's data aside")?;
    tracing::info!(kept_in = %aside.display(), "{reason}; a new node begins in its data directory");
    Ok(())
}

fn move_parts(directory: &Directory, aside: &Path) -> io::Result<()> {
    fs::create_dir_all(aside)?;
    let parts = [
        directory.database(),
        directory.log(),
        directory.synced(),
        directory.promises(),
        directory.out_of_service(),
        // The note of the removal moves last, so that the start after a crash finishes the move.
        directory.root().join(REMOVED),
    ];
    for part in parts {
        if !part.try_exists()? {
            continue;
        }
        let target = aside.join(part.file_name().unwrap_or_default());
        if target.is_dir() {
            fs::remove_dir_all(&target)?;
        }
        fs::rename(part, target)?;
        sync_directory(aside)?;
        sync_directory(directory.root())?;
    }
    Ok(())
}

//! Makes the decisions of the [`Timeline`] last across restarts, for a directory and a bucket alike.
//!
//! A snapshot that is ahead gets a mark beside it, where another rollback of the node's disk can't remove it. Marks are
//! never deleted, so a snapshot that an operator moves away and back is still protected.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::warn;

use super::side_files::SideFiles;
use super::timeline::Timeline;
use super::{BackupFile, create, publish};

/// The folder of the marks. It is hidden, so that a listing of the destination shows only backups.
pub(super) const MARKS_FOLDER: &str = ".ahead";
/// Follows a snapshot's name in that of its mark.
const MARK_SUFFIX: &str = ".txt";
const MARK_TEXT: &[u8] =
    b"The node's disk was rolled back after it saved this backup, so the retention keeps it.\n";
/// A file in the data directory with the startup index of a process that couldn't mark what is ahead. Without it, a
/// cluster could overtake those snapshots and restart while their destination is unreachable.
const UNCHECKED_FILE: &str = "backups-unchecked";

/// The retention of one node's snapshots. Methods that return a `Result` block, within a Tokio runtime.
pub(super) struct Retention {
    timeline: Mutex<Timeline>,
    marks: SideFiles,
    data_dir: PathBuf,
    startup_index: u64,
    /// Whether the node has been fit to save a snapshot. If only its own disk was rolled back, the other members keep
    /// it out of service, and the cluster has lost nothing.
    is_in_service: AtomicBool,
}

impl Retention {
    pub(super) fn new(destination: &Path, data_dir: &Path, startup_index: u64) -> Self {
        let unchecked = fs::read_to_string(data_dir.join(UNCHECKED_FILE)).ok();
        let unchecked = unchecked.and_then(|text| text.parse().ok());
        let startup_index = startup_index.min(unchecked.unwrap_or(u64::MAX));
        Self {
            timeline: Mutex::new(Timeline::new(startup_index)),
            marks: SideFiles::new(destination, MARKS_FOLDER),
            data_dir: data_dir.to_owned(),
            startup_index,
            is_in_service: AtomicBool::new(false),
        }
    }

    pub(super) fn timeline(&self) -> MutexGuard<'_, Timeline> {
        self.timeline.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_in_service(&self) -> bool {
        self.is_in_service.load(Ordering::Relaxed)
    }

    /// Remembers the startup index for the next process, unless the listing at startup shows nothing to mark.
    pub(super) fn note_startup(&self, listing: io::Result<Vec<BackupFile>>) -> io::Result<()> {
        let unmarked = listing.and_then(|files| self.unmarked(&files));
        if unmarked.is_ok_and(|names| names.is_empty()) {
            return Ok(());
        }
        let path = self.data_dir.join(UNCHECKED_FILE);
        let part = path.with_extension("part");
        let mut file = create(&part)?;
        file.write_all(self.startup_index.to_string().as_bytes())?;
        file.sync_all()?;
        publish(&part, &path)
    }

    /// Marks the snapshots that are ahead. No snapshot may be saved or deleted unless this succeeds.
    pub(super) fn protect(&self, files: &[BackupFile]) -> io::Result<()> {
        self.is_in_service.store(true, Ordering::Relaxed);
        for name in self.unmarked(files)? {
            self.marks.write(&format!("{name}{MARK_SUFFIX}"), MARK_TEXT)?;
            warn!(name, "keeping a backup that is ahead of the cluster's state");
            self.timeline().mark(name);
        }
        // A failing data disk must not prevent a backup.
        if let Err(error) = self.forget_startup() {
            warn!(%error, "failed to delete {UNCHECKED_FILE} in the data directory; delete it before the next start");
        }
        Ok(())
    }

    fn unmarked(&self, files: &[BackupFile]) -> io::Result<Vec<String>> {
        let marked = marked_names(&self.marks)?;
        let mut timeline = self.timeline();
        marked.into_iter().for_each(|name| timeline.mark(name));
        Ok(timeline.unmarked(files).into_iter().map(|file| file.name.clone()).collect())
    }

    fn forget_startup(&self) -> io::Result<()> {
        let path = self.data_dir.join(UNCHECKED_FILE);
        if !path.exists() {
            return Ok(());
        }
        fs::remove_file(path)?;
        File::open(&self.data_dir)?.sync_all()
    }
}

/// Returns the names of all nodes' snapshots that are marked as ahead. Blocks.
pub(super) fn marked_names(marks: &SideFiles) -> io::Result<BTreeSet<String>> {
    let marks = marks.entries()?;
    let names = marks.iter().filter_map(|mark| mark.name.strip_suffix(MARK_SUFFIX));
    Ok(names.map(str::to_owned).collect())
}

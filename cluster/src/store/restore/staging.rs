//! Builds a data directory in a staging location, and moves it into place when it is complete.
//!
//! ```text
//!  UNFINISHED "restore" ──► new/ is built ──► UNFINISHED "switch" ──► old data is moved aside
//!                                                                ──► new/ is moved in, FORMAT, done
//! ```
//!
//! The old data is untouched until the switch begins. Running the command again completes an
//! interrupted switch. No node starts in between: this build sees `UNFINISHED`, and an older build
//! finds no `FORMAT`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::error::StartError;
use crate::store::directory::{
    Directory, OUT_OF_SERVICE, PEER_ACKS, REMOVED, RETIRED, UNFINISHED, sync_directory,
};

/// Where the new directory is built.
const NEW: &str = "new";
/// The second line of `UNFINISHED` once the switch has begun; a third names where the old data goes.
const SWITCH: &str = "switch";
/// The parts of a data directory, other than its marker files.
const DATABASE: &str = "db";
const SYNCED: &str = "synced";
const LOG: &str = "log";
const SNAPSHOTS: &str = "snapshots";
const FORMAT: &str = "FORMAT";

/// The operation that builds a directory, as recorded in `UNFINISHED`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreOperation {
    /// A snapshot is restored into an empty directory.
    Restore,
    /// A stopped node's directory is recovered, and its old data is moved aside.
    Recover,
}

impl RestoreOperation {
    fn as_str(self) -> &'static str {
        match self {
            RestoreOperation::Restore => "restore",
            RestoreOperation::Recover => "recover",
        }
    }
}

/// The subdirectory that the old data is moved to, and the marker text that is left there.
pub(crate) struct Retire {
    /// Name of the subdirectory in the data directory.
    pub(crate) folder: String,
    /// The marker text, which explains why the old data must not be opened again.
    pub(crate) text: String,
}

/// A data directory that is being built.
pub(crate) struct StagingDirectory<'d> {
    directory: &'d Directory,
    operation: RestoreOperation,
}

impl<'d> StagingDirectory<'d> {
    /// Starts a build, removing anything left by an interrupted attempt.
    pub(crate) fn begin(
        directory: &'d Directory,
        operation: RestoreOperation,
    ) -> Result<Self, StartError> {
        // The marker outlives the staging directory, so one without a marker is somebody else's.
        let is_interrupted = directory.read_marker(UNFINISHED)?.is_some();
        if !is_interrupted && directory.root().join(NEW).exists() {
            return Err(directory.error(format!(
                "it contains {NEW}, which is where the new data is built; move that elsewhere"
            )));
        }
        directory.write_marker(UNFINISHED, &format!("{}\nbuild\n", operation.as_str()))?;
        directory.check(remove_folder(&directory.root().join(NEW)), "remove an old attempt")?;
        Ok(Self { directory, operation })
    }

    /// Where the new directory is built.
    pub(crate) fn new_directory(&self) -> PathBuf {
        self.directory.root().join(NEW)
    }

    /// Aborts the build, leaving the old data untouched.
    pub(crate) fn abandon(self) {
        let root = self.directory.root();
        let removed = remove_folder(&root.join(NEW))
            .and_then(|()| fs::remove_file(root.join(UNFINISHED)))
            .and_then(|()| sync_directory(root));
        if let Err(error) = removed {
            tracing::warn!(%error, path = %root.display(), "could not remove an unfinished directory");
        }
    }

    /// Replaces the old data with the new directory.
    pub(crate) fn switch(self, retire: Option<Retire>) -> Result<(), StartError> {
        let mut marker = format!("{}\n{SWITCH}\n", self.operation.as_str());
        if let Some(Retire { folder, text }) = retire {
            let destination = self.directory.root().join(&folder);
            let made = fs::create_dir_all(&destination)
                .and_then(|()| fs::write(destination.join(RETIRED), text))
                .and_then(|()| sync_directory(&destination));
            self.directory.check(made, "create the directory for the old data")?;
            marker.push_str(&folder);
            marker.push('\n');
        }
        self.directory.write_marker(UNFINISHED, &marker)?;
        complete_switch(self.directory).map(drop)
    }
}

/// Completes a switch that has started. Returns whether there was one.
///
/// Every step is idempotent: an entry that is already at its destination is left there.
pub(crate) fn complete_switch(directory: &Directory) -> Result<bool, StartError> {
    let Some(marker) = directory.read_marker(UNFINISHED)? else { return Ok(false) };
    let mut lines = marker.lines().skip(1);
    if lines.next() != Some(SWITCH) {
        return Ok(false);
    }
    let root = directory.root();
    let moved = switch(root, lines.next().map(|folder| root.join(folder)).as_deref());
    directory.check(moved, "move the new data into place")?;
    let ended = remove_folder(&root.join(NEW))
        .and_then(|()| fs::remove_file(root.join(UNFINISHED)))
        .and_then(|()| sync_directory(root));
    directory.check(ended, "complete the switch")?;
    Ok(true)
}

fn switch(root: &Path, destination: Option<&Path>) -> io::Result<()> {
    let new = root.join(NEW);
    // The database comes last: while it is in `new`, the old one may still be in place.
    if let Some(destination) = destination
        && new.join(DATABASE).exists()
    {
        match fs::remove_file(root.join(FORMAT)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => sync_directory(root)?,
        }
        // The new directory has no log or marker files yet, so any found here belong to the old node.
        for part in [DATABASE, LOG, SYNCED, SNAPSHOTS, PEER_ACKS, OUT_OF_SERVICE, REMOVED] {
            move_once(&root.join(part), &destination.join(part))?;
        }
        sync_directory(destination)?;
        sync_directory(root)?;
    }
    // The parts that mark a directory as a node's are moved last.
    for part in [SYNCED, DATABASE, FORMAT] {
        move_once(&new.join(part), &root.join(part))?;
        sync_directory(root)?;
    }
    Ok(())
}

fn move_once(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() || !from.exists() {
        return Ok(());
    }
    fs::rename(from, to)
}

fn remove_folder(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a directory with old data and staged new data.
    fn prepared(root: &Path) -> Directory {
        let directory = Directory::create(root).unwrap();
        directory.write_format(1).unwrap();
        for (folder, text) in [("", "old"), (NEW, "new")] {
            let at = root.join(folder);
            fs::create_dir_all(at.join(DATABASE)).unwrap();
            fs::write(at.join(DATABASE).join("rows"), text).unwrap();
            fs::write(at.join(SYNCED), text).unwrap();
        }
        Directory::create(&root.join(NEW)).unwrap().write_format(1).unwrap();
        fs::create_dir(root.join(SNAPSHOTS)).unwrap();
        fs::create_dir(root.join(LOG)).unwrap();
        directory
    }

    fn text(path: PathBuf) -> String {
        fs::read_to_string(path).unwrap_or_default()
    }

    #[test]
    fn a_switch_interrupted_after_any_step_is_completed_by_the_next_attempt() {
        // The steps of a switch, in order.
        let destination = |root: &Path| root.join("retired-1");
        let steps: Vec<fn(&Path)> = vec![
            |_| {},
            |root| fs::remove_file(root.join(FORMAT)).unwrap(),
            |root| fs::rename(root.join(DATABASE), root.join("retired-1").join(DATABASE)).unwrap(),
            |root| fs::rename(root.join(LOG), root.join("retired-1").join(LOG)).unwrap(),
            |root| fs::rename(root.join(SYNCED), root.join("retired-1").join(SYNCED)).unwrap(),
            |root| {
                fs::rename(root.join(SNAPSHOTS), root.join("retired-1").join(SNAPSHOTS)).unwrap();
            },
            |root| fs::rename(root.join(NEW).join(SYNCED), root.join(SYNCED)).unwrap(),
            |root| fs::rename(root.join(NEW).join(DATABASE), root.join(DATABASE)).unwrap(),
            |root| fs::rename(root.join(NEW).join(FORMAT), root.join(FORMAT)).unwrap(),
            |root| remove_folder(&root.join(NEW)).unwrap(),
        ];
        for stop in 1..=steps.len() {
            let folder = tempfile::tempdir().unwrap();
            let root = folder.path();
            let directory = prepared(root);
            fs::create_dir(destination(root)).unwrap();
            fs::write(destination(root).join(RETIRED), "why").unwrap();
            directory.write_marker(UNFINISHED, "recover\nswitch\nretired-1\n").unwrap();
            steps.iter().take(stop).for_each(|step| step(root));
            // No node starts on the directory after any of the steps.
            assert!(directory.check_finished().is_err(), "step {stop}");
            assert!(complete_switch(&directory).unwrap(), "step {stop}");
            assert_eq!(text(root.join(DATABASE).join("rows")), "new", "step {stop}");
            assert_eq!(text(root.join(SYNCED)), "new", "step {stop}");
            assert_eq!(text(destination(root).join(DATABASE).join("rows")), "old", "step {stop}");
            assert_eq!(text(destination(root).join(SYNCED)), "old", "step {stop}");
            assert!(
                destination(root).join(LOG).exists() && !root.join(LOG).exists(),
                "step {stop}"
            );
            assert!(!root.join(NEW).exists() && !root.join(UNFINISHED).exists(), "step {stop}");
            directory.check_finished().unwrap();
            directory.check_ours().unwrap();
            assert!(!complete_switch(&directory).unwrap(), "there is nothing more to do");
        }
    }

    #[test]
    fn markers_that_blocked_the_old_node_are_moved_aside_with_its_data() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let directory = prepared(root);
        let markers = [PEER_ACKS, OUT_OF_SERVICE, REMOVED];
        markers.iter().for_each(|marker| fs::write(root.join(marker), "old").unwrap());
        let retire = Retire { folder: "retired-1".into(), text: "why".into() };
        StagingDirectory { directory: &directory, operation: RestoreOperation::Recover }
            .switch(Some(retire))
            .unwrap();
        directory.check_in_service().unwrap();
        directory.check_not_removed().unwrap();
        assert_eq!(markers.map(|marker| text(root.join("retired-1").join(marker))), ["old"; 3]);
    }

    #[test]
    fn a_folder_with_the_name_of_the_staging_directory_is_never_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(NEW).join("thesis.tex");
        fs::create_dir(folder.path().join(NEW)).unwrap();
        fs::write(&file, "mine").unwrap();
        let directory = Directory::create(folder.path()).unwrap();
        for operation in [RestoreOperation::Restore, RestoreOperation::Recover] {
            assert!(StagingDirectory::begin(&directory, operation).is_err());
            assert_eq!(text(file.clone()), "mine");
        }
    }

    #[test]
    fn an_interrupted_build_is_restarted_and_can_be_abandoned() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let directory = prepared(root);
        directory.write_marker(UNFINISHED, "recover\nbuild\n").unwrap();
        assert!(!complete_switch(&directory).unwrap());
        let error = directory.check_finished().unwrap_err().to_string();
        assert!(error.contains("cluster recover"), "{error}");
        let staging = StagingDirectory::begin(&directory, RestoreOperation::Recover).unwrap();
        assert!(!staging.new_directory().exists(), "an earlier attempt's output must not be used");
        assert_eq!(text(root.join(DATABASE).join("rows")), "old");
        staging.abandon();
        directory.check_finished().unwrap();
        let staging = StagingDirectory::begin(&directory, RestoreOperation::Restore).unwrap();
        let error = directory.check_finished().unwrap_err().to_string();
        assert!(error.contains("snapshot restore"), "{error}");
        staging.abandon();
    }
}

//! Deletes the files of file sinks after their retention. It runs on every node, because each former leader has some.
//!
//! The node's own state selects the candidates. That state may be outdated, so each deletion is decided again with the
//! cluster's current one.

use std::fs::{File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use peat_gateway_cluster::{Consistency, Handle};
use peat_gateway_host::blocking::block_on;
use peat_gateway_state::query::is_held;
use peat_gateway_state::record::Sink;
use peat_gateway_state::{Reader, query};

use super::authors::{self, Authors};
use super::folder::Folder;
use super::folders::{FolderId, Folders};
use super::{directory, partitions, writer};

/// Minimum interval between passes.
const INTERVAL: Duration = Duration::from_secs(2);
/// After a pass, the node waits this many times as long before the next one.
const DELAY_FACTOR: u32 = 1000;
/// Maximum number of files that are deleted after one read of the cluster's state.
const BATCH_FILES_MAX: usize = 256;
/// Timeout for that read. The files stay until a later pass.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Deletes expired files below the nodes' sink directory, until the future is dropped.
pub async fn expire_files(handle: Handle, root: PathBuf) {
    let folders = Arc::new(Mutex::new(Folders::new(root)));
    loop {
        let handle = handle.clone();
        let folders = Arc::clone(&folders);
        let pass = tokio::task::spawn_blocking(move || {
            let started = Instant::now();
            let mut folders = folders.lock().unwrap_or_else(PoisonError::into_inner);
            let shortest = Pass { state: &handle, folders: &mut folders }.run();
            delay(started.elapsed(), shortest)
        });
        tokio::time::sleep(pass.await.unwrap_or(INTERVAL)).await;
    }
}

/// Returns the pause after a pass. One slow pass on a busy disk must not keep files for many times their retention.
fn delay(took: Duration, shortest_retention: Option<Duration>) -> Duration {
    let limit = shortest_retention.unwrap_or_default().clamp(INTERVAL, INTERVAL * 300);
    (took * DELAY_FACTOR).clamp(INTERVAL, limit)
}

/// What the retention reads from the cluster.
pub(super) trait State {
    /// Returns all sinks as this node last knew them.
    fn local_sinks(&self) -> io::Result<Vec<Sink>>;
    /// Returns all sinks, including every change that the cluster has acknowledged.
    fn current_sinks(&self) -> io::Result<Vec<Sink>>;
    /// Returns the Unix time in ms by which files expire.
    fn now(&self) -> u64;
}

impl State for Handle {
    fn local_sinks(&self) -> io::Result<Vec<Sink>> {
        sinks(&self.local_view())
    }

    fn current_sinks(&self) -> io::Result<Vec<Sink>> {
        let reading = Box::pin(self.read(Consistency::default(), READ_TIMEOUT));
        let view = block_on(&tokio::runtime::Handle::current(), reading)?;
        sinks(&view.map_err(io::Error::other)?)
    }

    fn now(&self) -> u64 {
        self.retention_time()
    }
}

fn sinks(view: &dyn Reader) -> io::Result<Vec<Sink>> {
    // A rehearsal has the settings of its backup, and may share the directory with the real cluster.
    if is_held(view).map_err(io::Error::other)? {
        return Ok(Vec::new());
    }
    query::all_sinks(view).map_err(io::Error::other)
}

/// One visit of every folder in which a sink has a retention.
pub(super) struct Pass<'p> {
    pub(super) state: &'p dyn State,
    pub(super) folders: &'p mut Folders,
}

impl Pass<'_> {
    /// Deletes the expired files, and returns the shortest retention of any sink. Blocks.
    pub(super) fn run(mut self) -> Option<Duration> {
        let sinks = self.state.local_sinks();
        let sinks = sinks.inspect_err(
            |error| tracing::warn!(%error, "failed to read the retention of file sinks"),
        );
        let folders = self.folders.group(&sinks.ok()?);
        for (id, found) in &folders {
            for path in &found.paths {
                if let Err(error) = self.expire(path, *id, &found.folder) {
                    tracing::warn!(path = %path.display(), %error, "failed to delete expired files");
                }
            }
        }
        let members = folders.values().flat_map(|found| &found.folder.members);
        members.filter_map(|member| member.retention).min()
    }

    /// Deletes the expired files in a directory and its partitions.
    fn expire(&mut self, directory: &Path, id: FolderId, folder: &Folder) -> io::Result<()> {
        let now = self.state.now();
        let mut candidates = Vec::new();
        let Some(entries) = unless_gone(std::fs::read_dir(directory))? else { return Ok(()) };
        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(metadata) = unless_gone(entry.metadata())? else { continue };
            let modified = modified_ms(&metadata)?;
            if metadata.is_dir() && partitions::is_partition(&name) {
                self.expire(&path, id, folder)?;
                if folder.is_old(modified, now) {
                    // This fails unless the folder is empty.
                    std::fs::remove_dir(&path).ok();
                }
            } else if metadata.is_file() && is_sink_file(&name) {
                let authors = unless_gone(authors_of(&path, modified, folder))?;
                if authors.is_some_and(|authors| folder.has_expired(&authors, modified, now)) {
                    candidates.push(path);
                }
            }
        }
        candidates.chunks(BATCH_FILES_MAX).try_for_each(|batch| self.delete(batch, id))
    }

    /// Deletes those of the candidates that have expired according to the current state.
    fn delete(&mut self, candidates: &[PathBuf], id: FolderId) -> io::Result<()> {
        let current = self.folders.group(&self.state.current_sinks()?).remove(&id);
        let folder = current.map(|found| found.folder).unwrap_or_default();
        let now = self.state.now();
        for path in candidates {
            unless_gone(delete_if_expired(path, &folder, now))?;
        }
        Ok(())
    }
}

fn delete_if_expired(path: &Path, folder: &Folder, now: u64) -> io::Result<()> {
    // The lock keeps a writer from appending between the last check and the deletion.
    let file = File::open(path)?;
    if file.try_lock().is_err() {
        return Ok(());
    }
    let modified = modified_ms(&file.metadata()?)?;
    if folder.has_expired(&authors_of(path, modified, folder)?, modified, now) {
        std::fs::remove_file(path)?;
    }
    Ok(())
}

/// Returns a file's authors. A presumption is recorded, because it is best while the folder's sinks haven't changed.
fn authors_of(path: &Path, modified: u64, folder: &Folder) -> io::Result<Authors> {
    if let Some(recorded) = authors::read(path)? {
        return Ok(recorded);
    }
    let presumed = folder.possible_authors(modified);
    authors::presume(path, &presumed);
    Ok(presumed)
}

/// Whether a sink gives its files such a name. Anything else belongs to someone else.
fn is_sink_file(name: &str) -> bool {
    writer::is_file_name(name)
        || partitions::is_object_name(name)
        || directory::is_partial_name(name)
}

fn modified_ms(metadata: &Metadata) -> io::Result<u64> {
    let since = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Consumers and other nodes also move and delete files.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_pass_delays_the_next_by_no_more_than_the_shortest_retention() {
        let took = Duration::from_millis(200);
        let seconds = Duration::from_secs;
        assert_eq!(delay(took, None), INTERVAL);
        assert_eq!(delay(took, Some(seconds(30))), seconds(30));
        assert_eq!(delay(took, Some(seconds(86_400))), seconds(200));
    }
}

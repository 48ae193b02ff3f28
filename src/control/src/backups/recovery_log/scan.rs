//! Reads the files at the destinations, and skips those that haven't changed since the previous scan.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_backup::{SideFile, SideFiles};
use peat_gateway_state::record::RecoveryLog as Content;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::file::{self, Horizon, Unreadable};
use super::lineage::ClusterId;
use crate::Error;
use crate::audit::Checkpoints;

/// Timeout for listing a destination.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for reading a file.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// What is known about each destination.
#[derive(Default)]
pub(super) struct Scanner {
    pub folders: BTreeMap<PathBuf, Folder>,
}

/// One destination, as of its latest scan.
#[derive(Default)]
pub(super) struct Folder {
    /// The log's files, by name.
    pub files: BTreeMap<String, ScannedFile>,
    /// Why the destination can't be listed.
    pub failure: Option<String>,
    /// The clusters that had no file in one scan, and one in the next.
    pub appeared: BTreeSet<ClusterId>,
    is_listed: bool,
    /// Held by the thread that accesses it, so that a destination that hangs blocks only one.
    busy: Arc<Mutex<()>>,
}

pub(super) struct ScannedFile {
    pub version: String,
    pub state: FileState,
}

pub(super) enum FileState {
    /// The replay removes the records that the state has.
    Read(Content),
    /// It is unreadable, but older than the state.
    Obsolete,
    /// Why it can't be read. Every scan tries again.
    Unreadable(String),
}

/// What a scan needs to select and open the files.
pub(super) struct Access<'a> {
    pub checkpoints: &'a Checkpoints,
    pub prefix: &'a str,
    pub horizon: Horizon,
}

impl Scanner {
    /// Scans these destinations concurrently, and forgets the files of all others.
    pub(super) async fn scan(&mut self, destinations: &[PathBuf], access: &Access<'_>) {
        for destination in destinations {
            self.folders.entry(destination.clone()).or_default();
        }
        let mut scans = Vec::new();
        for (path, folder) in &mut self.folders {
            if destinations.contains(path) {
                scans.push(folder.scan(path, access));
            } else {
                folder.files.clear();
                folder.failure = None;
            }
        }
        futures_util::future::join_all(scans).await;
    }
}

impl Folder {
    /// Returns the files that could be read.
    pub(super) fn contents(&self) -> impl Iterator<Item = &Content> {
        self.files.values().filter_map(|file| match &file.state {
            FileState::Read(content) => Some(content),
            FileState::Obsolete | FileState::Unreadable(_) => None,
        })
    }

    /// Whether the latest scan has read everything, and all of it has been replayed.
    pub(super) fn is_replayed(&self) -> bool {
        let is_replayed = |file: &ScannedFile| match &file.state {
            FileState::Read(content) => content.records.is_empty(),
            FileState::Obsolete => true,
            FileState::Unreadable(_) => false,
        };
        self.is_listed && self.files.values().all(is_replayed)
    }

    async fn scan(&mut self, path: &Path, access: &Access<'_>) {
        let is_readable = |file: &ScannedFile| !matches!(file.state, FileState::Unreadable(_));
        let was_complete = self.is_listed && self.files.values().all(is_readable);
        let before = self.clusters();
        let mut known = std::mem::take(&mut self.files);
        self.is_listed = false;
        let listed = match self.run(path, LIST_TIMEOUT, SideFiles::entries).await {
            Ok(listed) => listed,
            Err(error) => {
                self.failure = Some(error.to_string());
                return;
            }
        };
        self.failure = None;
        self.is_listed = true;
        for entry in listed.into_iter().filter(|one| file::is_log(&one.name, access.prefix)) {
            let unchanged = known
                .remove(&entry.name)
                .filter(|file| file.version == entry.version && is_readable(file));
            let state = match unchanged {
                Some(file) => file.state,
                None => match self.read(path, &entry, access).await {
                    Ok(content) => FileState::Read(content),
                    Err(why) if access.horizon.covers(entry.modified_at, &why) => {
                        FileState::Obsolete
                    }
                    Err(why) => FileState::Unreadable(why.to_string()),
                },
            };
            self.files.insert(entry.name, ScannedFile { version: entry.version, state });
        }
        let after = self.clusters();
        self.appeared.retain(|id| after.contains(id));
        if was_complete {
            self.appeared.extend(after.difference(&before));
        }
    }

    fn clusters(&self) -> BTreeSet<ClusterId> {
        self.contents().map(|file| file.cluster_id).collect()
    }

    async fn read(
        &self,
        path: &Path,
        entry: &SideFile,
        Access { checkpoints, .. }: &Access<'_>,
    ) -> Result<Content, Unreadable> {
        let name = entry.name.clone();
        let sealed = self.run(path, READ_TIMEOUT, move |files| files.read(&name)).await;
        let sealed = sealed.map_err(Unreadable::Access)?;
        let key = checkpoints.signing_key().await.map_err(Unreadable::Access)?;
        file::open(&sealed, &checkpoints.keyring, key.as_ref()).await.map_err(Unreadable::Access)?
    }

    async fn run<T: Send + 'static>(
        &self,
        path: &Path,
        limit: Duration,
        work: impl FnOnce(&SideFiles) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let access = async {
            let guard = Arc::clone(&self.busy).lock_owned().await;
            let guarded = move |files: &SideFiles| {
                let _guard = guard;
                work(files)
            };
            file::access(path, guarded).await
        };
        timeout(limit, access)
            .await
            .unwrap_or_else(|_| Err(file::unavailable("it doesn't respond")))
    }
}

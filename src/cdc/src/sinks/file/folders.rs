//! Groups the file sinks by the directory that they really write to. Different names can lead to one directory, through a
//! link or on a file system that ignores case.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peat_gateway_api_types::FileTarget;
use peat_gateway_state::record::Sink;

use super::folder::{Folder, Member};
use super::partitions::is_partition;
use crate::sinks::{Settings, Target};

/// Identifies a directory, whichever path leads to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FolderId {
    device: u64,
    inode: u64,
}

/// A folder that exists on this node.
pub(super) struct Found {
    /// The path of each sink that has a retention.
    pub(super) paths: Vec<PathBuf>,
    pub(super) folder: Folder,
}

/// Follows the file sinks as they change.
pub(super) struct Folders {
    root: PathBuf,
    /// Each sink's path and [`Member::since`], as last seen; `None` until there are sinks.
    seen: Option<BTreeMap<String, (PathBuf, u64)>>,
}

impl Folders {
    pub(super) fn new(root: PathBuf) -> Self {
        Self { root, seen: None }
    }

    /// Returns the folders of all organizations' `sinks`. Blocks.
    pub(super) fn group(&mut self, sinks: &[Sink]) -> BTreeMap<FolderId, Found> {
        let mut seen = BTreeMap::new();
        let mut folders = BTreeMap::new();
        for sink in sinks {
            let Some((path, retention)) = self.path_and_retention(sink) else { continue };
            let since = self.since(sink, &path);
            seen.insert(sink.sink_id.to_string(), (path.clone(), since));
            let Some(id) = identify(&path) else { continue };
            let found = folders
                .entry(id)
                .or_insert_with(|| Found { paths: Vec::new(), folder: Folder::default() });
            if retention.is_some() && !found.paths.contains(&path) {
                found.paths.push(path);
            }
            found.folder.members.push(Member {
                sink_id: sink.sink_id.to_string(),
                retention,
                since,
            });
        }
        // A node that has just joined sees no sinks at first, and they haven't moved when they appear.
        if !sinks.is_empty() {
            self.seen = Some(seen);
        }
        folders
    }

    /// Returns `None` unless the sink writes to the nodes' disks.
    fn path_and_retention(&self, sink: &Sink) -> Option<(PathBuf, Option<Duration>)> {
        let Target::File(FileTarget { sink: file, options, .. }) =
            &Settings::read(&sink.sink_type).ok()?.target
        else {
            return None;
        };
        let path = self.root.join(super::folder(file, &sink.org_id).ok()?);
        let retention_ms = options.retention_ms;
        Some((path, retention_ms.map(Duration::from_millis)))
    }

    /// The state doesn't record when a sink was moved, so a move from before this process started goes unnoticed.
    fn since(&self, sink: &Sink, path: &Path) -> u64 {
        let Some(seen) = &self.seen else { return sink.created_at };
        match seen.get(sink.sink_id.as_str()) {
            Some((earlier, since)) if earlier == path => *since,
            _ => sink.changed.as_ref().map_or(sink.created_at, |change| change.at),
        }
    }
}

/// Identifies a directory. A link into the partitions of another sink counts as that sink's folder.
fn identify(path: &Path) -> Option<FolderId> {
    let path = path.canonicalize().ok()?;
    let is_top =
        |path: &&Path| !is_partition(&path.file_name().unwrap_or_default().to_string_lossy());
    let metadata = path.ancestors().find(is_top)?.metadata().ok()?;
    Some(FolderId { device: metadata.dev(), inode: metadata.ino() })
}

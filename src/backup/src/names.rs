//! The names of one node's scheduled snapshots, at a destination that other nodes and clusters may share.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_state::ids::NodeId;

use super::BackupFile;
use super::file_time::unix_seconds;

/// The files of one node and cluster.
pub(super) struct OwnFiles {
    directory: PathBuf,
    prefix: String,
    suffix: String,
}

impl OwnFiles {
    pub(super) fn new(directory: &Path, cluster_id: [u8; 16], node_id: NodeId) -> Self {
        let cluster: String = hex::encode(cluster_id).chars().take(8).collect();
        Self {
            directory: directory.to_owned(),
            prefix: format!("peat-{cluster}-"),
            suffix: format!("-{node_id}.snapshot"),
        }
    }

    /// Returns `peat-<cluster>-<index>-<node>.snapshot`, which sorts by index. A rolled-back cluster reaches an index
    /// again, so a `repeat` above 0 follows the index, as in `<index>_1`.
    pub(super) fn name(&self, index: u64, repeat: usize) -> String {
        let Self { prefix, suffix, .. } = self;
        match repeat {
            0 => format!("{prefix}{index:020}{suffix}"),
            _ => format!("{prefix}{index:020}_{repeat}{suffix}"),
        }
    }

    /// Returns the log index in a snapshot's name, or `None` if this node doesn't write such a name.
    pub(super) fn index_in(&self, name: &str) -> Option<u64> {
        let middle = name.strip_prefix(&self.prefix)?.strip_suffix(&self.suffix)?;
        let (index, repeat) = middle.split_once('_').unwrap_or((middle, "0"));
        let index = index.parse().ok()?;
        (self.name(index, repeat.parse().ok()?) == name).then_some(index)
    }

    /// Returns the snapshots in the directory, ordered by index.
    pub(super) fn list(&self) -> io::Result<Vec<BackupFile>> {
        let mut files = Vec::new();
        for name in self.entries()? {
            let Some(index) = self.index_in(&name) else { continue };
            let metadata = match fs::metadata(self.directory.join(&name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => metadata?,
            };
            let saved_at = unix_seconds(metadata.modified()?).saturating_mul(1000);
            files.push(BackupFile { name, index, bytes: metadata.len(), saved_at });
        }
        Ok(files)
    }

    /// Returns the path of a snapshot while it is being written.
    pub(super) fn part(&self, name: &str) -> PathBuf {
        self.directory.join(format!(".{name}.part"))
    }

    /// Removes the partial files of interrupted attempts.
    pub(super) fn remove_parts(&self) -> io::Result<()> {
        for entry in self.entries()? {
            let name = entry.strip_prefix('.').and_then(|rest| rest.strip_suffix(".part"));
            if let Some(name) = name.filter(|name| self.index_in(name).is_some()) {
                fs::remove_file(self.part(name))?;
            }
        }
        Ok(())
    }

    fn entries(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            names.extend(entry?.file_name().into_string().ok());
        }
        names.sort();
        Ok(names)
    }
}

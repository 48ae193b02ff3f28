//! The names of scheduled snapshots, at a destination that other nodes and clusters may share.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use peat_gateway_state::ids::NodeId;

use super::BackupFile;
use super::file_time::unix_seconds;

/// Number of hexadecimal digits of the cluster's ID in a name.
const CLUSTER_DIGITS: usize = 8;
/// Number of hexadecimal digits of a node's ID.
const NODE_DIGITS: usize = 16;

/// The parts of a scheduled snapshot's name. See [`OwnFiles::name`].
#[derive(Clone, Copy)]
pub(super) struct Name<'n> {
    /// The start of the cluster's ID.
    pub(super) cluster: &'n str,
    pub(super) index: u64,
    pub(super) repeat: usize,
    pub(super) node: &'n str,
}

impl<'n> Name<'n> {
    /// Returns `None` if no node writes such a name.
    pub(super) fn parse(text: &'n str) -> Option<Self> {
        let (cluster, rest) = text.strip_prefix("peat-")?.split_once('-')?;
        let (middle, node) = rest.strip_suffix(".snapshot")?.split_once('-')?;
        let (index, repeat) = middle.split_once('_').unwrap_or((middle, "0"));
        let name = Self { cluster, index: index.parse().ok()?, repeat: repeat.parse().ok()?, node };
        let has_ids = is_hex(cluster, CLUSTER_DIGITS) && is_hex(node, NODE_DIGITS);
        (has_ids && name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, index, repeat, node } = self;
        match repeat {
            0 => write!(to, "peat-{cluster}-{index:020}-{node}.snapshot"),
            _ => write!(to, "peat-{cluster}-{index:020}_{repeat}-{node}.snapshot"),
        }
    }
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The files of one node and cluster.
pub(super) struct OwnFiles {
    directory: PathBuf,
    cluster: String,
    node: String,
}

impl OwnFiles {
    pub(super) fn new(directory: &Path, cluster_id: [u8; 16], node_id: NodeId) -> Self {
        let cluster = hex::encode(cluster_id).chars().take(CLUSTER_DIGITS).collect();
        Self { directory: directory.to_owned(), cluster, node: node_id.to_string() }
    }

    /// Returns `peat-<cluster>-<index>-<node>.snapshot`, which sorts by index. A rolled-back cluster reaches an index
    /// again, so a `repeat` above 0 follows the index, as in `<index>_1`.
    pub(super) fn name(&self, index: u64, repeat: usize) -> String {
        Name { cluster: &self.cluster, index, repeat, node: &self.node }.to_string()
    }

    /// Returns the log index in a snapshot's name, or `None` if this node doesn't write such a name.
    pub(super) fn index_in(&self, name: &str) -> Option<u64> {
        let name = Name::parse(name)?;
        (name.cluster == self.cluster && name.node == self.node).then_some(name.index)
    }

    /// Returns the snapshots in the directory, ordered by index.
    pub(super) fn list(&self) -> io::Result<Vec<BackupFile>> {
        list(&self.directory, |name| self.index_in(name))
    }

    /// Returns the path of a snapshot while it is being written.
    pub(super) fn part(&self, name: &str) -> PathBuf {
        self.directory.join(format!(".{name}.part"))
    }

    /// Removes the partial files of interrupted attempts.
    pub(super) fn remove_parts(&self) -> io::Result<()> {
        for entry in entries(&self.directory)? {
            let name = entry.strip_prefix('.').and_then(|rest| rest.strip_suffix(".part"));
            if let Some(name) = name.filter(|name| self.index_in(name).is_some()) {
                fs::remove_file(self.part(name))?;
            }
        }
        Ok(())
    }
}

/// Returns the files in a directory for whose name `index_in` returns an index, ordered by name.
pub(super) fn list(
    directory: &Path,
    index_in: impl Fn(&str) -> Option<u64>,
) -> io::Result<Vec<BackupFile>> {
    let mut files = Vec::new();
    for name in entries(directory)? {
        let Some(index) = index_in(&name) else { continue };
        let metadata = match fs::metadata(directory.join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        if metadata.is_file() {
            let saved_at = unix_seconds(metadata.modified()?).saturating_mul(1000);
            files.push(BackupFile { name, index, bytes: metadata.len(), saved_at });
        }
    }
    Ok(files)
}

fn entries(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string().ok());
    }
    names.sort();
    Ok(names)
}

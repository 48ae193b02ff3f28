//! A prepared directory. It appears complete or not at all, and is never changed afterward.
//!
//! ```text
//!   cluster.toml                     the Manifest
//!   kek, admin-token, cluster-token  the shared secrets
//!   peer-ca.pem, api-ca.pem          the trusted CAs
//!   peer-ca.key, api-ca.key          only if the CA was generated; no node gets them
//!   nodes/NAME/                      what one node needs
//! ```

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_host::private_file;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::host::Host;
use super::{invalid, rejected};
use crate::{Exit, Failure, pki};

const MANIFEST: &str = "cluster.toml";
const DEFAULT_API_PORT: u16 = 8080;
pub(super) const NODES: &str = "nodes";

pub(super) type Content = Zeroizing<Vec<u8>>;
/// The files of one directory, by name.
pub(super) type Files = BTreeMap<String, Content>;

/// What a later run needs to know, and the nodes' configuration doesn't record.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    pub(super) context: String,
    pub(super) nodes: Vec<Host>,
    pub(super) api_names: Vec<Host>,
    pub(super) valid_for_secs: Option<u64>,
    pub(super) api_port: Option<u16>,
    /// Whether the operator's CA and certificates are only for the API.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) api_only: bool,
}

impl Manifest {
    pub(super) fn api_port(&self) -> u16 {
        self.api_port.unwrap_or(DEFAULT_API_PORT)
    }
}

/// The content of a prepared directory.
#[derive(Default)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) manifest: Manifest,
    pub(super) files: Files,
    pub(super) nodes: BTreeMap<Host, Files>,
}

impl Directory {
    /// Reads a directory that an earlier run wrote.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let file = path.join(MANIFEST);
        if matches!(file.try_exists(), Ok(false)) {
            return Err(invalid(format!(
                "{} has no {MANIFEST}; --from needs a directory that `prepare` wrote",
                path.display()
            )));
        }
        let manifest: Manifest = toml::from_slice(&read(&file)?)
            .map_err(|error| rejected(format!("could not use {}: {error}", file.display())))?;
        if manifest.nodes.is_empty() {
            return Err(rejected(format!("{} lists no nodes", file.display())));
        }
        let mut nodes = BTreeMap::new();
        for host in &manifest.nodes {
            nodes.insert(host.clone(), read_files(&node_path(path, host))?);
        }
        Ok(Self { path: path.to_owned(), manifest, files: read_files(path)?, nodes })
    }

    /// Returns a file of which every node has a copy. If copies differ, only the operator knows which one is current.
    pub(super) fn shared(&self, name: &str) -> Result<Content, Failure> {
        let own = self.path.join(name);
        let content = self.files.get(name).ok_or_else(|| {
            rejected(format!("{} is missing; restore it from a node", own.display()))
        })?;
        for (host, files) in &self.nodes {
            if files.get(name).is_some_and(|copy| copy.trim_ascii() != content.trim_ascii()) {
                return Err(rejected(format!(
                    "{} differs from {}; replace both with the file that the nodes use",
                    node_path(&self.path, host).join(name).display(),
                    own.display()
                )));
            }
        }
        Ok(content.clone())
    }

    /// Writes everything under a hidden name, and renames it. The rename fails if the path has any content, so
    /// concurrent runs can't mix their secrets. Unless `then` succeeds too, the directory is removed again.
    pub(super) fn publish(
        &self,
        then: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            Failure::new(Exit::Failed, format!("could not write {}: {error}", self.path.display()))
        };
        let parent = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let parent = parent.unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(parent).map_err(failed)?;
        let suffix = pki::random_secret().map_err(|error| failed(io::Error::other(error)))?;
        let unfinished = parent.join(format!(".peat-unfinished-{suffix:.16}"));
        let renamed = self.write(&unfinished).and_then(|()| fs::rename(&unfinished, &self.path));
        let mut outcome = renamed.map_err(failed);
        if outcome.is_ok() {
            outcome = sync(parent).map_err(failed).and_then(|()| then());
            if outcome.is_err() {
                drop(fs::rename(&self.path, &unfinished));
            }
        }
        // Nothing reads a leftover, and after a success there is none.
        drop(fs::remove_dir_all(&unfinished));
        outcome
    }

    fn write(&self, root: &Path) -> io::Result<()> {
        for (host, files) in &self.nodes {
            write_files(&node_path(root, host), files)?;
        }
        sync(&root.join(NODES))?;
        write_files(root, &self.files)?;
        // The manifest comes last, so that `--from` rejects what a killed run has left.
        let manifest = toml::to_string(&self.manifest).map_err(io::Error::other)?;
        write_files(root, &Files::from([(MANIFEST.to_owned(), content(manifest))]))
    }
}

/// Fails unless a new directory can take this path.
pub(super) fn check_unused(path: &Path) -> Result<(), Failure> {
    let shown = path.display();
    if path.file_name().is_none() {
        return Err(invalid(format!("--dir {shown} must end with the name of a new directory")));
    }
    let is_empty = |mut entries: fs::ReadDir| entries.next().is_none();
    let Ok(found) = path.symlink_metadata() else { return Ok(()) };
    if found.is_dir() && fs::read_dir(path).is_ok_and(is_empty) {
        return Ok(());
    }
    let advice = if path.join(MANIFEST).exists() {
        format!("to add nodes or renew certificates, pass --from {shown} and a new --dir")
    } else {
        "choose a new --dir".to_owned()
    };
    Err(rejected(format!("{shown} already exists, and is never overwritten; {advice}")))
}

pub(super) fn node_path(root: &Path, host: &Host) -> PathBuf {
    root.join(NODES).join(host.node_name())
}

pub(super) fn content(text: impl Into<Vec<u8>>) -> Content {
    Zeroizing::new(text.into())
}

/// Reads a file, which may be a pipe.
pub(super) fn read(path: &Path) -> Result<Content, Failure> {
    limited_read::file(path, SETTINGS_BYTES_MAX)
        .map(content)
        .map_err(|error| unreadable(path, &error))
}

/// Reads a directory's files, except for hidden ones.
fn read_files(directory: &Path) -> Result<Files, Failure> {
    let mut files = Files::new();
    for entry in fs::read_dir(directory).map_err(|error| unreadable(directory, &error))? {
        let entry = entry.map_err(|error| unreadable(directory, &error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && entry.path().is_file() {
            files.insert(name, read(&entry.path())?);
        }
    }
    Ok(files)
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("could not read {}: {error}", path.display()))
}

fn write_files(directory: &Path, files: &Files) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    for (name, content) in files {
        let mut file = private_file::create(&directory.join(name))?;
        file.write_all(content)?;
        file.sync_all()?;
    }
    sync(directory)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

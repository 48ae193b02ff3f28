//! The content of a prepared directory.
//!
//! ```text
//!   cluster.toml                     the Manifest
//!   kek, admin-token, cluster-token  the shared secrets
//!   kek-previous                     the retired keys, if there are any
//!   recovery-file, recovery-key      the operator's half, and the nodes'
//!   peer-ca.pem, api-ca.pem          the trusted CAs
//!   peer-ca.key, api-ca.key          only if the CA was generated; no node gets them
//!   replacement-*                    only while the secrets are being replaced
//!   nodes/NAME/                      what one node needs
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_host::saved_text::trim;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::host::Host;
use super::{invalid, rejected};
use crate::{Exit, Failure};

pub(super) const MANIFEST: &str = "cluster.toml";
pub(super) const KEK: &str = "kek";
pub(super) const KEK_PREVIOUS: &str = "kek-previous";
pub(super) const ADMIN_TOKEN: &str = "admin-token";
pub(super) const CLUSTER_TOKEN: &str = "cluster-token";
pub(super) const RECOVERY_FILE: &str = "recovery-file";
pub(super) const RECOVERY_KEY: &str = "recovery-key";
pub(super) const REPLACEMENT_PREFIX: &str = "replacement-";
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
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) no_context: bool,
    /// Set while the secrets are being replaced.
    pub(super) replacement: Option<Replacement>,
}

/// The step of `--replace-secrets` that the directory has, and that the nodes may not have loaded yet.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replacement {
    pub(super) step: Step,
    /// Unix time in ms, by the operator's clock.
    pub(super) prepared_at: u64,
}

/// Nodes that are one step apart accept each other, and the same clients.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Step {
    /// The nodes also accept the new CAs and admin token, and use the new cluster token and recovery key.
    Trust,
    /// The nodes present certificates from the new CAs.
    Switch,
    /// The nodes no longer accept the old CAs and admin token, and have the new key.
    Retire,
}

impl Manifest {
    pub(super) fn api_port(&self) -> u16 {
        self.api_port.unwrap_or(DEFAULT_API_PORT)
    }

    pub(super) fn to_file(&self) -> Content {
        content(toml::to_string(self).expect("TOML can represent a manifest"))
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

    /// Returns the first node that has files. In a recovered directory, some may have none.
    pub(super) fn first_node(&self) -> &Host {
        let first = self.manifest.nodes.iter().find(|host| self.nodes.contains_key(host));
        first.expect("a directory has a node")
    }

    /// Sets a file of which every node has a copy.
    pub(super) fn share(&mut self, name: &str, file: &Content) {
        self.files.insert(name.to_owned(), file.clone());
        self.give_to_nodes(name, file);
    }

    pub(super) fn give_to_nodes(&mut self, name: &str, file: &Content) {
        for files in self.nodes.values_mut() {
            files.insert(name.to_owned(), file.clone());
        }
    }

    /// Whether both directories have the same file, or neither has it.
    pub(super) fn has_same(&self, other: &Self, name: &str) -> bool {
        let lines_in = |one: &Self| one.files.get(name).map(|file| Vec::from_iter(lines(file)));
        lines_in(self) == lines_in(other)
    }
}

/// Returns the keys or tokens in a file.
pub(super) fn lines(file: &Content) -> impl Iterator<Item = Zeroizing<String>> + use<> {
    let text = Zeroizing::new(String::from_utf8_lossy(file).into_owned());
    let lines = text.lines().map(trim).filter(|line| !line.is_empty());
    Vec::from_iter(lines.map(|line| Zeroizing::new(line.to_owned()))).into_iter()
}

pub(super) fn from_lines(lines: &[Zeroizing<String>]) -> Content {
    content(Vec::from_iter(lines.iter().flat_map(|line| line.bytes().chain(*b"\n"))))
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

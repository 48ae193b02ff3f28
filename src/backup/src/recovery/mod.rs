//! Saves a node's configuration and keys beside its snapshots, so that the recovery file alone restores it (ADR 0078).
//!
//! ```text
//!   recovery file (operator) ──derives──► recovery key (nodes)
//!
//!   config.toml, its files, the keys ──recovery key──► .configuration/ID-DIGEST ──recovery file──► SavedConfiguration
//! ```
//!
//! A file is named after its content, and is never deleted. The keys of every backup therefore stay available, at the cost
//! of about 10 KB for each node and change.

mod capture;
mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_config::BucketUrl;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize as _, Zeroizing};

use super::encryption::ENCRYPTED_EXTENSION;
use super::side_files::SideFiles;
pub(super) use capture::Capture;
pub use capture::check;
pub use file::{InvalidFile, RecoveryFile, RecoveryKey};

/// It is hidden, so that a listing of the destination shows only backups.
const FOLDER: &str = ".configuration";
/// The files of a prepared node that its configuration doesn't name. `prepare` needs them to rebuild its directory.
const PREPARED_FILES: [&str; 2] = ["cluster.toml", "api-ca.pem"];

/// What a node has saved. It has no credentials for a bucket, Vault or KMS. Doesn't implement `Debug`, because of its secrets.
#[derive(Default, Serialize, Deserialize)]
pub struct SavedConfiguration {
    /// The node's applied index when it last had this configuration. Unlike a clock, it also grows across a restore.
    pub index: u64,
    /// Unix time in ms at which it last had this configuration.
    pub saved_at: u64,
    /// The configuration file, without the local keys.
    pub settings: String,
    /// The content of the files that the settings name, by `section.key`, and of a prepared node's other files, by name.
    pub files: BTreeMap<String, String>,
    /// The local keys in hexadecimal, starting with the configured one.
    pub keys: Vec<String>,
}

impl Drop for SavedConfiguration {
    fn drop(&mut self) {
        self.settings.zeroize();
        self.files.values_mut().for_each(String::zeroize);
        self.keys.zeroize();
    }
}

/// What a recovery file has found at a destination.
pub struct Found {
    /// The configurations that it opens, newest first.
    pub configurations: Vec<SavedConfiguration>,
    /// The names of files that have its ID, but are corrupt or weren't written by a node.
    pub rejected: Vec<String>,
    /// The number of files for other recovery files.
    pub foreign: usize,
}

/// Reads every configuration at a destination. Blocks, and must be called within a Tokio runtime.
///
/// # Errors
/// The destination can't be read, or an authentic file is from a newer release.
pub fn find(destination: &Path, recovery_file: &RecoveryFile) -> io::Result<Found> {
    let folder = SideFiles::new(destination, FOLDER);
    let prefix = format!("{}-", recovery_file.recovery_key().id());
    let mut found = Found { configurations: Vec::new(), rejected: Vec::new(), foreign: 0 };
    for entry in folder.entries()? {
        if !entry.name.starts_with(&prefix) {
            found.foreign += 1;
            continue;
        }
        let Some(content) = recovery_file.decrypt(&folder.read(&entry.name)?) else {
            found.rejected.push(entry.name);
            continue;
        };
        // The parser's message could quote a secret.
        let saved = serde_json::from_slice(&content).map_err(|_| {
            io::Error::other(format!("{} is from a newer release; install that", entry.name))
        })?;
        found.configurations.push(saved);
    }
    found.configurations.sort_by_key(|saved| std::cmp::Reverse((saved.index, saved.saved_at)));
    Ok(found)
}

/// Returns the directory or prefix that has a backup. `source` is that, or one backup in it.
pub fn destination_of(source: &Path) -> PathBuf {
    match BucketUrl::parse(source) {
        Ok(Some(url)) if url.path.ends_with(ENCRYPTED_EXTENSION) => {
            let name = url.path.rsplit('/').next().unwrap_or_default();
            // Removing the name keeps the URL's query, which may come before or after it.
            source.to_string_lossy().replacen(&format!("/{name}"), "", 1).into()
        }
        _ if source.is_file() => source
            .parent()
            .filter(|parent| !parent.is_empty())
            .unwrap_or_else(|| Path::new("."))
            .to_owned(),
        _ => source.to_owned(),
    }
}

/// Writes a configuration, and replaces the node's earlier file with the same content. Blocks.
fn save(destination: &Path, saved: &SavedConfiguration, key: &RecoveryKey) -> io::Result<()> {
    let content = (&saved.settings, &saved.files, &saved.keys);
    let name = key.name_of(&Zeroizing::new(serde_json::to_vec(&content)?));
    let encrypted = key.encrypt(&Zeroizing::new(serde_json::to_vec(saved)?))?;
    SideFiles::new(destination, FOLDER).write(&name, &encrypted)
}

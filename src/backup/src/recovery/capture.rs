//! Collects a running node's configuration.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_config::{Config, Environment as _, Process};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::Kek;
use toml::{Table, Value};
use zeroize::Zeroizing;

use super::{PREPARED_FILES, RecoveryKey, SavedConfiguration};

/// The settings in `keys` that give access to Vault. With them, the recovery file would be a way around it. AWS's
/// credentials are never in the configuration.
const VAULT_CREDENTIALS: [&str; 3] = ["vault_token", "vault_secret_id", "vault_jwt"];
/// The settings in `keys` that the process has read at startup. Their files may already have the next keys.
const LOCAL_KEYS: [&str; 4] = ["kek", "kek_file", "kek_previous", "kek_previous_file"];

/// What a node needs to save its configuration.
#[derive(Clone)]
pub(crate) struct Capture {
    config_file: PathBuf,
    recovery_key: PathBuf,
    keys: Vec<Kek>,
}

/// Checks that a node with a recovery key can save its configuration. Blocks.
///
/// # Errors
/// A file is unusable.
pub fn check(config: &Config) -> io::Result<()> {
    let Some(capture) = Capture::of(config) else { return Ok(()) };
    capture.collect(0)?;
    capture.read_key()?.encrypt(&[]).map(drop)
}

impl Capture {
    /// Returns `None` unless the node has a recovery key.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        Some(Self {
            config_file: config.file.clone()?,
            recovery_key: config.backup.recovery_key.clone()?,
            keys: config.keys.kek.iter().chain(&config.keys.kek_previous).cloned().collect(),
        })
    }

    /// Saves the configuration, and returns the recovery file's ID. Blocks, and must be called within a Tokio runtime.
    pub(crate) fn save(&self, destination: &Path, index: u64) -> io::Result<String> {
        let saved = self.collect(index)?;
        // The installer replaces the key first, and this reads it last. Secrets that replace a former administrator's are
        // therefore never encrypted for that administrator's recovery file.
        let key = self.read_key()?;
        super::save(destination, &saved, &key)?;
        Ok(key.id())
    }

    fn read_key(&self) -> io::Result<RecoveryKey> {
        RecoveryKey::parse(&Zeroizing::new(read(&self.recovery_key)?))
            .map_err(|error| unusable(&self.recovery_key, &error))
    }

    fn collect(&self, index: u64) -> io::Result<SavedConfiguration> {
        let parsed = Zeroizing::new(read(&self.config_file)?).parse::<Table>();
        // The parser's full message quotes the line, which may have a secret.
        let mut settings = parsed.map_err(|error| unusable(&self.config_file, &error.message()))?;
        if let Some(keys) = settings.get_mut("keys").and_then(Value::as_table_mut) {
            remove_keys(keys, &self.config_file);
        }
        let mut files = BTreeMap::new();
        for (setting, path) in named_files(&settings) {
            files.insert(setting, read(path)?);
        }
        for name in PREPARED_FILES {
            let path = self.config_file.with_file_name(name);
            if path.exists() {
                files.insert(name.to_owned(), read(&path)?);
            }
        }
        Ok(SavedConfiguration {
            index,
            saved_at: unix_ms(),
            settings: settings.to_string(),
            files,
            keys: self.keys.iter().map(|key| hex::encode(key.expose())).collect(),
        })
    }
}

/// Removes the local keys, and replaces a credential for Vault with the name of a file that the operator must supply.
fn remove_keys(keys: &mut Table, config_file: &Path) {
    keys.retain(|key, _| !LOCAL_KEYS.contains(&key));
    for name in VAULT_CREDENTIALS {
        if keys.remove(name).is_some() {
            let file = config_file.with_file_name(name.replace('_', "-"));
            keys.insert(format!("{name}_file"), file.to_string_lossy().as_ref().into());
        }
    }
}

/// Returns every setting that names a file, except for Vault's credentials.
fn named_files(settings: &Table) -> Vec<(String, &Path)> {
    let mut named = Vec::new();
    for (section, values) in settings {
        for (key, value) in values.as_table().into_iter().flatten() {
            let is_credential =
                key.strip_suffix("_file").is_some_and(|name| VAULT_CREDENTIALS.contains(&name));
            let path = value.as_str().map(Path::new);
            let path = path.filter(|path| !is_credential && path.is_absolute() && path.is_file());
            named.extend(path.map(|path| (format!("{section}.{key}"), path)));
        }
    }
    named
}

fn read(path: &Path) -> io::Result<String> {
    Process.read_file(path).map_err(|error| unusable(path, &error))
}

fn unusable(path: &Path, reason: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!("could not use {}: {reason}", path.display()))
}

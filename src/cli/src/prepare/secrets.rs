//! The key, the tokens and the recovery file of a prepared directory.

use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_backup::recovery::RecoveryFile;
use peat_gateway_config::path_argument;
use peat_gateway_host::saved_text::{decode, trim};
use zeroize::Zeroizing;

use super::certificates::ca_key_name;
use super::directory::{
    self, ADMIN_TOKEN, CLUSTER_TOKEN, Content, Directory, KEK, KEK_PREVIOUS, RECOVERY_FILE,
    RECOVERY_KEY, REPLACEMENT_PREFIX, content, lines,
};
use super::rejected;
use crate::pki::{self, Purpose};
use crate::{Exit, Failure};

const HEADING: &str = "Secrets";

/// The options that supply or replace a secret.
#[derive(Args, Clone, Debug, Default)]
#[group(id = "secrets")]
pub(super) struct Options {
    /// Generate a new key-encryption key for `keys rotate`, and keep the current one for older backups
    #[arg(long, help_heading = HEADING, requires = "from", conflicts_with = "kek_file")]
    pub(super) new_key: bool,
    /// File with the key-encryption key of a cluster that already has one
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    kek_file: Option<PathBuf>,
    /// File with the admin token
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    admin_token_file: Option<PathBuf>,
    /// File with the cluster token
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    cluster_token_file: Option<PathBuf>,
}

impl Options {
    /// Whether the nodes already talk to each other. A key alone may be that of a box, or of a backup.
    pub(super) fn is_adopting(&self) -> bool {
        self.cluster_token_file.is_some()
    }
}

/// Adds the secrets to the directory and to each node. Only a new cluster gets generated tokens.
pub(super) fn add(
    options: &Options,
    previous: Option<&Directory>,
    new: &mut Directory,
) -> Result<(), Failure> {
    for (name, file) in [
        (KEK, &options.kek_file),
        (ADMIN_TOKEN, &options.admin_token_file),
        (CLUSTER_TOKEN, &options.cluster_token_file),
    ] {
        let is_new = name == KEK && options.new_key;
        let secret = match (file, previous) {
            (Some(_), _) if new.manifest.replacement.is_some() => {
                return Err(rejected(
                    "the secrets are being replaced; first finish that with --replace-secrets",
                ));
            }
            (Some(file), _) => read_text(file)?,
            (None, Some(previous)) if !is_new => previous.shared(name)?,
            (None, _) => generate()?,
        };
        new.share(name, &secret);
    }
    let Some(previous) = previous else { return Ok(()) };
    retire_keys(previous, new);
    if new.manifest.replacement.is_some() {
        let pending =
            previous.files.iter().filter(|(name, _)| name.starts_with(REPLACEMENT_PREFIX));
        new.files.extend(pending.map(|(name, file)| (name.clone(), file.clone())));
    }
    Ok(())
}

/// Keeps every key that the previous directory has anywhere, because older backups need them.
fn retire_keys(previous: &Directory, new: &mut Directory) {
    let mut keys = Vec::from_iter(lines(&new.files[KEK]));
    let current = keys.len();
    for files in [&previous.files].into_iter().chain(previous.nodes.values()) {
        for key in [KEK, KEK_PREVIOUS].iter().filter_map(|name| files.get(*name)).flat_map(lines) {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
    }
    if keys.len() > current {
        new.share(KEK_PREVIOUS, &directory::from_lines(&keys[current..]));
    }
}

/// Keeps the recovery file, or makes the cluster's first one. The operator may have moved it out of the directory.
pub(super) fn add_recovery_file(
    previous: Option<&Directory>,
    new: &mut Directory,
) -> Result<(), Failure> {
    let has_key = |files: &directory::Files| files.contains_key(RECOVERY_KEY);
    let has_one = |one: &&Directory| has_key(&one.files) || one.nodes.values().any(has_key);
    let Some(previous) = previous.filter(has_one) else {
        return generate_recovery_file(new, "");
    };
    new.share(RECOVERY_KEY, &previous.shared(RECOVERY_KEY)?);
    if let Some(file) = previous.files.get(RECOVERY_FILE) {
        new.files.insert(RECOVERY_FILE.to_owned(), file.clone());
    }
    Ok(())
}

/// Makes a recovery file. The CAs' keys are those in the directory's files whose names have this prefix.
pub(super) fn generate_recovery_file(
    directory: &mut Directory,
    prefix: &str,
) -> Result<(), Failure> {
    let mut file = RecoveryFile::generate().map_err(|error| failed(pki::Error::Random(error)))?;
    for name in [Purpose::Api, Purpose::Peer].map(ca_key_name) {
        if let Some(key) = directory.files.get(&format!("{prefix}{name}")) {
            file.ca_keys.insert(name, String::from_utf8_lossy(key).into_owned().into());
        }
    }
    directory.share(RECOVERY_KEY, &content(file.recovery_key().to_text().as_str()));
    directory.files.insert(RECOVERY_FILE.to_owned(), content(file.to_text().as_str()));
    Ok(())
}

/// Returns the file of a new key or token.
pub(super) fn generate() -> Result<Content, Failure> {
    Ok(content(pki::random_secret().map_err(failed)? + "\n"))
}

fn failed(error: pki::Error) -> Failure {
    Failure::new(Exit::Failed, error.to_string())
}

/// Reads a credentials file. With an empty one, the backups would fail only once the nodes run.
pub(super) fn read_aws_credentials(path: &Path) -> Result<Content, Failure> {
    let file = read_text(path)?;
    let lines = file.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let profile = lines.skip_while(|line| !line.starts_with(b"[default]")).skip(1);
    if profile.take_while(|line| !line.starts_with(b"[")).any(|line| line.contains(&b'=')) {
        return Ok(file);
    }
    Err(rejected(format!(
        "could not use {}: it needs a [default] profile, usually with aws_access_key_id and aws_secret_access_key",
        path.display()
    )))
}

/// Reads a text file in any common encoding, and returns it as UTF-8 with one final line break.
pub(super) fn read_text(path: &Path) -> Result<Content, Failure> {
    let text = decode(&directory::read(path)?).map(Zeroizing::new);
    let text =
        text.map_err(|error| rejected(format!("could not use {}: {error}", path.display())))?;
    Ok(content(format!("{}\n", trim(&text))))
}

//! Rebuilds a prepared directory from the recovery file and the configurations that the nodes have saved (ADR 0078).

use std::path::Path;

use peat_gateway_backup::recovery::{self, Found, RecoveryFile, SavedConfiguration};
use peat_gateway_config::{Config, Environment as _, Process};
use peat_gateway_host::saved_text::decode;
use toml::Table;
use zeroize::Zeroizing;

use super::certificates::{bundle_name, ca_key_name};
use super::directory::{
    ADMIN_TOKEN, CLUSTER_TOKEN, Directory, Files, KEK, KEK_PREVIOUS, MANIFEST, Manifest,
    RECOVERY_FILE, RECOVERY_KEY, content, from_lines,
};
use super::host::Host;
use super::{node, rejected, secrets};
use crate::installed::ETC;
use crate::pki::{Ca, Purpose, chain};
use crate::runtime::on_all_cores;
use crate::{Exit, Failure, amount};

/// The directory of a cluster as of its last backup.
pub(crate) struct Recovered {
    pub(super) directory: Directory,
    /// The index at which the newest configuration was saved.
    pub(crate) index: u64,
}

impl Recovered {
    /// Opens the configurations beside a backup, or in a directory or bucket of backups.
    pub(crate) fn open(backups: &Path, recovery_file: &Path) -> Result<Self, Failure> {
        let text = secrets::read_text(recovery_file)?;
        let file = RecoveryFile::parse(&Zeroizing::new(decode(&text)?)).map_err(|error| {
            rejected(format!("could not use {}: {error}", recovery_file.display()))
        })?;
        let destination = recovery::destination_of(backups);
        let (file, saved) = find(&destination, file)?;
        let newest = &saved[0];
        eprintln!("opened the configuration of {}", amount::format_timestamp(newest.saved_at));

        let mut directory = Directory { path: destination, ..nodes(&saved)? };
        share_secrets(&saved, &mut directory)?;
        directory.share(RECOVERY_KEY, &content(file.recovery_key().to_text().as_str()));
        directory.files.insert(RECOVERY_FILE.to_owned(), text);
        if !add_ca_keys(&file, &mut directory) {
            // Nothing could issue the certificates of a node that has saved none.
            directory.manifest.nodes.retain(|host| directory.nodes.contains_key(host));
        }
        if directory.manifest.replacement.take().is_some() {
            eprintln!(
                "warning: the old secrets are still accepted; run `prepare --replace-secrets` again"
            );
        }
        Ok(Self { directory, index: newest.index })
    }

    /// Returns a node's configuration. This process's variables can add the credentials for Vault.
    pub(crate) fn config(&self) -> Result<Config, Failure> {
        let mut variables = Process.variables();
        variables.retain(|name, _| name.starts_with("PEAT_VAULT_"));
        node::load(&self.directory.nodes[self.directory.first_node()], variables)
            .map_err(|problems| Failure::new(Exit::Configuration, problems.to_string()))
    }
}

/// Returns the file again, and at least one configuration, newest first.
fn find(
    destination: &Path,
    file: RecoveryFile,
) -> Result<(RecoveryFile, Vec<SavedConfiguration>), Failure> {
    let shown = destination.display();
    let path = destination.to_owned();
    let read = move || recovery::find(&path, &file).map(|found| (file, found));
    let reading = on_all_cores(async { tokio::task::spawn_blocking(read).await })?;
    let (file, found) = reading.map_err(std::io::Error::other)?.map_err(|error| {
        Failure::new(Exit::Failed, format!("could not read .configuration in {shown}: {error}"))
    })?;
    let Found { configurations, rejected: forged, foreign } = found;
    for name in &forged {
        eprintln!(
            "warning: ignoring .configuration/{}, which is corrupt, or which no node wrote",
            name.escape_debug()
        );
    }
    if !configurations.is_empty() {
        return Ok((file, configurations));
    }
    let remedy = if !forged.is_empty() {
        "use another copy of the backups"
    } else if foreign > 0 {
        "it belongs to another cluster, or was replaced"
    } else {
        "check the location, and copy backups with their hidden folders. Nodes save it once they have started with \
         backup.recovery_key"
    };
    let id = file.recovery_key().id();
    Err(rejected(format!(
        "{shown} has no configuration that the recovery file {id} opens; {remedy}"
    )))
}

/// Returns a directory with the newest manifest, and the newest files of each of its nodes.
fn nodes(saved: &[SavedConfiguration]) -> Result<Directory, Failure> {
    let unusable =
        |reason: &str| rejected(format!("could not use the saved configuration: {reason}"));
    let manifest = saved[0].files.get(MANIFEST);
    let manifest = manifest.ok_or_else(|| unusable("`prepare` didn't write it"))?;
    let manifest: Manifest = toml::from_str(manifest).map_err(|error| unusable(error.message()))?;
    let mut directory = Directory { manifest, ..Directory::default() };
    for one in saved {
        let mut config: Table = one.settings.parse().map_err(|_| unusable("it isn't TOML"))?;
        let address = node::section(&mut config, "cluster").get("peer_address").cloned();
        let is_own = |host: &&Host| address == Some(host.with_port(node::PEER_PORT).into());
        let Some(host) = directory.manifest.nodes.iter().find(is_own) else { continue };
        let is_newest = directory.nodes.is_empty();
        let files = directory.nodes.entry(host.clone()).or_insert_with(|| node_files(one, config));
        if is_newest {
            directory.files = files.clone();
        }
    }
    if directory.nodes.is_empty() {
        return Err(unusable("no node's peer_address is among the hosts in cluster.toml"));
    }
    Ok(directory)
}

/// Returns a node's files, under the names that `prepare` uses, wherever the node had them.
fn node_files(saved: &SavedConfiguration, mut config: Table) -> Files {
    let defaults = node::defaults();
    let mut files = Files::new();
    for (name, text) in &saved.files {
        let (section, key) = name.split_once('.').unwrap_or_default();
        let Some(path) = config.get_mut(section).and_then(|values| values.get_mut(key)) else {
            files.insert(name.clone(), content(text.as_str()));
            continue;
        };
        let usual = defaults.get(section).and_then(|values| values.get(key)).unwrap_or(path);
        let usual = usual.as_str().and_then(|usual| usual.strip_prefix(ETC)?.strip_prefix('/'));
        let name = usual.filter(|usual| !usual.contains('/')).unwrap_or(name).to_owned();
        *path = node::installed(&name);
        files.insert(name, content(text.as_str()));
    }
    for (section, key, name) in
        [("gateway", "admin_token", ADMIN_TOKEN), ("cluster", "token", CLUSTER_TOKEN)]
    {
        let values = node::section(&mut config, section);
        if let Some(token) = values.remove(key) {
            values.insert(format!("{key}_file"), node::installed(name));
            files.insert(name.to_owned(), content(token.as_str().unwrap_or_default()));
        }
    }
    files.insert(node::CONFIG.to_owned(), content(config.to_string()));
    files
}

/// Gives all nodes the newest node's tokens and CAs, and every key that any node has ever had.
fn share_secrets(saved: &[SavedConfiguration], directory: &mut Directory) -> Result<(), Failure> {
    let newest = std::mem::take(&mut directory.files);
    let [api_ca, peer_ca] = [Purpose::Api, Purpose::Peer].map(bundle_name);
    for name in [ADMIN_TOKEN, CLUSTER_TOKEN, &api_ca, &peer_ca] {
        if let Some(file) = newest.get(name) {
            directory.share(name, file);
        }
    }
    let mut keys = Vec::new();
    for key in saved.iter().flat_map(|one| &one.keys).map(|key| Zeroizing::new(key.clone())) {
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    let Some((current, retired)) = keys.split_first_chunk::<1>() else {
        // The cluster has only ever used Vault or KMS. No setting names this file.
        directory.share(KEK, &secrets::generate()?);
        return Ok(());
    };
    directory.share(KEK, &from_lines(current));
    if !retired.is_empty() {
        directory.share(KEK_PREVIOUS, &from_lines(retired));
    }
    for files in directory.nodes.values_mut() {
        let mut config = toml::from_slice(&files[node::CONFIG]).expect("it was written as TOML");
        node::set_keys(&mut config, files);
        files.insert(node::CONFIG.to_owned(), content(config.to_string()));
    }
    Ok(())
}

/// Adds the keys of the CAs that the nodes still trust. Returns whether that is both.
fn add_ca_keys(file: &RecoveryFile, directory: &mut Directory) -> bool {
    let mut has_both = true;
    for purpose in [Purpose::Api, Purpose::Peer] {
        let bundle = directory.files.get(&bundle_name(purpose));
        let trusted = bundle.and_then(|bundle| chain::parse_certificates(bundle).ok());
        let is_trusted = |key: &&Zeroizing<String>| {
            let key = chain::parse_key(key.as_bytes());
            key.and_then(|key| Ca::load(trusted.as_deref().unwrap_or_default(), &key)).is_ok()
        };
        match file.ca_keys.get(&ca_key_name(purpose)).filter(is_trusted) {
            Some(key) => drop(directory.files.insert(ca_key_name(purpose), content(key.as_str()))),
            None => has_both = false,
        }
    }
    has_both
}

//! A node's `config.toml`, its systemd drop-in and its installer.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Component, Path};

use peat_gateway_config::{BucketUrl, Config, Environment, Flags, Problems, Process};
use peat_gateway_host::saved_text::decode;
use toml::{Table, Value, toml};

use super::directory::{
    Directory, Files, KEK, KEK_PREVIOUS, MANIFEST, Manifest, RECOVERY_KEY, Step, content, node_path,
};
use super::host::Host;
use super::{invalid, rejected};
use crate::Failure;
use crate::installed::{AWS_CREDENTIALS, ETC};

pub(super) const PEER_PORT: u16 = 7400;
pub(super) const MESH_PORT: u16 = 11204;
/// Number of mesh ports that the firewall opens: one for each formation in an organization's default quota.
pub(super) const MESH_PORTS: u16 = 10;
/// The only directory in which the packaged service can write without a drop-in.
pub(super) const STATE_DIR: &str = "/var/lib/peat-gateway";

pub(super) const CONFIG: &str = "config.toml";
pub(super) const DROP_IN: &str = "service.conf";
pub(super) const INSTALLER: &str = "install";
/// Directories that the unit hides from the service, that don't survive a restart, or that belong to the system.
const UNUSABLE_DIRS: [&str; 10] =
    ["/dev", "/etc", "/home", "/proc", "/root", "/run", "/sys", "/tmp", "/var/run", "/var/tmp"];
const HEADER: &str = "\
# Written by `peat-gateway prepare`. `man peat-gateway-serve` describes every setting.
# Make changes in the prepared directory and install it again, so that `prepare --from` keeps them.

";

/// The settings that options replace. Without the option, a node keeps its previous value.
pub(super) struct Settings {
    pub(super) mesh_names: Vec<Host>,
    pub(super) trusted_proxies: Vec<String>,
    pub(super) backup_dir: Option<String>,
    pub(super) backup_on_same_disk: bool,
    pub(super) has_new_key: bool,
}

/// Adds a node's remaining files to those in `files`, and returns its configuration.
pub(super) fn add(
    host: &Host,
    manifest: &Manifest,
    settings: &Settings,
    previous: Option<&Directory>,
    files: &mut Files,
) -> Result<Table, Failure> {
    let hosts = &manifest.nodes;
    // The operator's additions can name files and features that only the node has, so they aren't validated here.
    let mut config = defaults();
    set_api_address(&mut config, host, manifest);
    set_addresses(&mut config, host);
    set_cluster(&mut config, host, hosts, settings, previous);
    validate(&config, files)?;
    if let Some(previous) = previous {
        let is_new = !previous.nodes.contains_key(host);
        let model = if is_new { previous.first_node() } else { host };
        config = read_config(previous, model)?;
        if is_new || manifest.api_port != previous.manifest.api_port {
            set_api_address(&mut config, host, manifest);
        }
        if is_new {
            set_addresses(&mut config, host);
        }
        set_cluster(&mut config, host, hosts, settings, Some(previous));
        if settings.has_new_key {
            set_keys(&mut config, files);
        }
        if !previous.files.contains_key(RECOVERY_KEY) || manifest.replacement.is_some() {
            section(&mut config, "backup").insert("recovery_key".into(), installed(RECOVERY_KEY));
        }
        for (name, content) in previous.nodes[model].iter().filter(|(name, _)| *name != DROP_IN) {
            files.entry(name.clone()).or_insert_with(|| content.clone());
        }
    }
    if let Some(drop_in) = drop_in(backup_dir(&config), files.contains_key(AWS_CREDENTIALS))? {
        files.insert(DROP_IN.to_owned(), content(drop_in));
    }
    files.insert(CONFIG.to_owned(), content(format!("{HEADER}{config}")));
    files.insert(INSTALLER.to_owned(), content(include_str!("install.sh")));
    // The node saves this with its backups. It keeps the last step's files after the replacement has ended.
    let replacement = manifest.replacement.filter(|one| one.step != Step::Retire);
    files.insert(MANIFEST.to_owned(), Manifest { replacement, ..manifest.clone() }.to_file());
    Ok(config)
}

/// Makes the directory's keys the node's local keys.
pub(super) fn set_keys(config: &mut Table, files: &Files) {
    let keys = section(config, "keys");
    for (setting, name) in [("kek", KEK), ("kek_previous", KEK_PREVIOUS)] {
        if files.contains_key(name) {
            keys.remove(setting);
            keys.insert(format!("{setting}_file"), installed(name));
        }
    }
}

/// Returns the path that a file has on a node.
pub(super) fn installed(name: &str) -> Value {
    format!("{ETC}/{name}").into()
}

/// Returns the directory or bucket of a node's backups.
pub(super) fn backup_dir(config: &Table) -> Option<&str> {
    config.get("backup")?.get("dir")?.as_str()
}

/// Returns the addresses that devices are given.
pub(super) fn advertised(config: &Table) -> Vec<&str> {
    let list = config.get("mesh").and_then(|mesh| mesh.get("advertise")?.as_array());
    list.into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Returns the settings that are the same on all nodes.
pub(super) fn defaults() -> Table {
    let mut config = toml! {
        [gateway]
        data_dir = "/var/lib/peat-gateway/data"
        admin_token_file = "/etc/peat-gateway/admin-token"
        tls_cert = "/etc/peat-gateway/api.pem"
        tls_key = "/etc/peat-gateway/api.key"

        [keys]
        kek_file = "/etc/peat-gateway/kek"

        [cluster]
        token_file = "/etc/peat-gateway/cluster-token"
        peer_ca = "/etc/peat-gateway/peer-ca.pem"
        peer_cert = "/etc/peat-gateway/peer.pem"
        peer_key = "/etc/peat-gateway/peer.key"

        [backup]
        dir = "/var/lib/peat-gateway/backups"
        recovery_key = "/etc/peat-gateway/recovery-key"
    };
    section(&mut config, "mesh").insert("service_ports".into(), i64::from(MESH_PORTS).into());
    config
}

fn bind_address(host: &Host, port: u16) -> Value {
    // `[::]` includes IPv4, and also works on a machine without IPv6.
    let address = host.loopback().unwrap_or_else(|| Ipv6Addr::UNSPECIFIED.into());
    SocketAddr::new(address, port).to_string().into()
}

fn set_api_address(config: &mut Table, host: &Host, manifest: &Manifest) {
    let gateway = section(config, "gateway");
    gateway.insert("bind".into(), bind_address(host, manifest.api_port()));
    gateway.insert("http_advertise".into(), url(host, manifest).into());
}

fn set_addresses(config: &mut Table, host: &Host) {
    let cluster = section(config, "cluster");
    cluster.insert("node_name".into(), host.node_name().into());
    cluster.insert("peer_bind".into(), bind_address(host, PEER_PORT));
    cluster.insert("peer_address".into(), host.with_port(PEER_PORT).into());
    // This must be the same on all nodes, so a further node keeps that of the others.
    let mesh = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), MESH_PORT);
    section(config, "mesh").entry("bind").or_insert_with(|| mesh.to_string().into());
}

/// Sets what depends on the options and on the other nodes.
fn set_cluster(
    config: &mut Table,
    host: &Host,
    hosts: &[Host],
    settings: &Settings,
    previous: Option<&Directory>,
) {
    let previous_hosts = previous.map(|previous| &previous.manifest.nodes[..]);
    let cluster = section(config, "cluster");
    cluster.remove("initial_peers");
    cluster.remove("join");
    if let Some((key, peers)) = bootstrap(host, hosts, previous_hosts) {
        let addresses: Vec<_> = peers.iter().map(|peer| peer.with_port(PEER_PORT)).collect();
        cluster.insert(key.into(), addresses.into());
    }
    let old = advertised(config);
    let lists_the_nodes = |nodes: &[Host]| nodes.iter().map(Host::as_str).eq(old.iter().copied());
    let is_unset = config.get("mesh").and_then(|mesh| mesh.get("advertise")).is_none();
    if !settings.mesh_names.is_empty() || is_unset || previous_hosts.is_some_and(lists_the_nodes) {
        let names = if settings.mesh_names.is_empty() { hosts } else { &settings.mesh_names };
        let names: Vec<_> = names.iter().map(Host::as_str).collect();
        section(config, "mesh").insert("advertise".into(), names.into());
    }
    if !settings.trusted_proxies.is_empty() {
        let proxies = settings.trusted_proxies.clone();
        section(config, "gateway").insert("trusted_proxies".into(), proxies.into());
    }
    if let Some(dir) = &settings.backup_dir {
        let backup = section(config, "backup");
        backup.insert("dir".into(), dir.as_str().into());
        backup.remove("separate_disk");
        if !settings.backup_on_same_disk && !is_bucket(dir) {
            backup.insert("separate_disk".into(), true.into());
        }
    }
}

/// Returns the setting with which a node that has no data finds its cluster, and the hosts to list in it.
///
/// Once a cluster exists, every node gets `join`, which never creates another. Only a box that is still alone gets none.
fn bootstrap(
    host: &Host,
    hosts: &[Host],
    previous: Option<&[Host]>,
) -> Option<(&'static str, Vec<Host>)> {
    let Some(previous) = previous else {
        return (hosts.len() > 1).then(|| ("initial_peers", hosts.to_vec()));
    };
    let members = if hosts.len() > 1 { hosts } else { previous };
    let others: Vec<_> = members.iter().filter(|other| *other != host).cloned().collect();
    (!others.is_empty()).then_some(("join", others))
}

pub(super) fn urls(manifest: &Manifest) -> Vec<String> {
    manifest.nodes.iter().map(|host| url(host, manifest)).collect()
}

fn url(host: &Host, manifest: &Manifest) -> String {
    format!("https://{}", host.with_port(manifest.api_port()))
}

pub(super) fn section<'c>(config: &'c mut Table, name: &str) -> &'c mut Table {
    let section = config.entry(name).or_insert_with(|| Table::new().into());
    section.as_table_mut().expect("a configuration has only sections")
}

fn read_config(previous: &Directory, host: &Host) -> Result<Table, Failure> {
    let path = node_path(&previous.path, host).join(CONFIG);
    let unusable = |reason: &str| rejected(format!("could not use {}: {reason}", path.display()));
    let file = previous.nodes[host].get(CONFIG).ok_or_else(|| unusable("it is missing"))?;
    let text = decode(file).map_err(|error| unusable(&error.to_string()))?;
    // The parser's full message quotes the line, which may have a secret.
    let config = text.parse::<Table>().map_err(|error| unusable(error.message()))?;
    match config.iter().find(|(_, section)| !section.is_table()) {
        Some((key, _)) => Err(unusable(&format!("the setting {key} is outside of a section"))),
        None => Ok(config),
    }
}

/// Returns the additions to the packaged unit that the backups need.
fn drop_in(backup_dir: Option<&str>, has_credentials: bool) -> Result<Option<String>, Failure> {
    let mut lines = String::new();
    if has_credentials {
        lines += &format!("Environment=AWS_SHARED_CREDENTIALS_FILE={ETC}/{AWS_CREDENTIALS}\n");
    }
    if let Some(dir) = backup_dir.filter(|dir| !is_bucket(dir)) {
        check_backup_dir(dir).map_err(|reason| {
            invalid(format!("the service can't save backups in {dir:?}: {reason}"))
        })?;
        // With the `-`, a missing directory fails the backups, but doesn't keep the node from starting.
        if !Path::new(dir).starts_with(STATE_DIR) {
            lines += &format!("ReadWritePaths=-{dir}\n");
        }
    }
    let header = "[Unit]\nAfter=remote-fs.target\n\n[Service]\n";
    Ok((!lines.is_empty()).then(|| format!("{header}{lines}")))
}

pub(super) fn is_bucket(location: &str) -> bool {
    matches!(BucketUrl::parse(Path::new(location)), Ok(Some(_)))
}

fn check_backup_dir(dir: &str) -> Result<(), String> {
    let path = Path::new(dir);
    // Other characters have a meaning in unit files.
    let is_plain = |character: char| character.is_alphanumeric() || "/._-+@".contains(character);
    let goes_up = path.components().any(|part| part == Component::ParentDir);
    if !path.is_absolute() || goes_up || !dir.chars().all(is_plain) {
        return Err(
            "use the full path on the nodes, with only letters, digits and / . _ - + @".into()
        );
    }
    let is_unusable = UNUSABLE_DIRS.iter().any(|unusable| path.starts_with(unusable));
    if is_unusable || Path::new(STATE_DIR).starts_with(path) {
        return Err(
            "it is temporary, hidden from the service or a system directory; use one such as \
                    /mnt/backups"
                .into(),
        );
    }
    Ok(())
}

fn validate(config: &Table, files: &Files) -> Result<(), Failure> {
    let mut files = files.clone();
    files.insert(CONFIG.to_owned(), content(config.to_string()));
    load(&files, BTreeMap::new()).map(drop).map_err(|problems| invalid(problems.to_string()))
}

/// Loads the configuration as a node with these files and variables will.
pub(super) fn load(files: &Files, variables: BTreeMap<String, String>) -> Result<Config, Problems> {
    let flags = Flags { config: Some(Path::new(ETC).join(CONFIG)), ..Flags::default() };
    Config::load(&flags, &Installed { files, variables })
}

/// This machine, as if it had no data, and these files in [`ETC`].
struct Installed<'f> {
    files: &'f Files,
    variables: BTreeMap<String, String>,
}

impl Environment for Installed<'_> {
    fn variables(&self) -> BTreeMap<String, String> {
        self.variables.clone()
    }

    fn read_file(&self, path: &Path) -> io::Result<String> {
        let name = path.strip_prefix(ETC).ok().and_then(Path::to_str);
        name.and_then(|name| self.files.get(name))
            .map_or_else(|| Process.read_file(path), |file| decode(file))
    }

    fn holds_anything(&self, _: &Path) -> bool {
        false
    }

    fn host_name(&self) -> String {
        "localhost".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns every nonempty selection of four hosts.
    fn selections() -> impl Iterator<Item = Vec<Host>> {
        (1..16).map(|bits: u8| {
            let chosen = (0..4).filter(|number| bits & (1 << number) != 0);
            chosen.map(|number| format!("gw-{number}").parse().unwrap()).collect()
        })
    }

    #[test]
    fn no_change_of_the_nodes_lets_one_of_them_create_a_second_cluster() {
        for previous in selections() {
            for hosts in selections() {
                for host in &hosts {
                    let Some((key, peers)) = bootstrap(host, &hosts, Some(&previous)) else {
                        assert!(hosts.len() == 1 && hosts == previous, "{previous:?} to {hosts:?}");
                        continue;
                    };
                    assert_eq!(key, "join");
                    assert!(!peers.is_empty() && !peers.contains(host));
                    assert!(hosts.iter().all(|other| other == host || peers.contains(other)));
                }
            }
        }
    }
}

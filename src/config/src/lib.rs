//! One typed configuration from flags, environment and a TOML file.
//!
//! ```text
//!   file (TOML)  <  environment (PEAT_*)  <  flags        later sources take precedence
//!        └──────────────┬──────────────────────┘
//!                 RawConfig ──► a struct per component ──► checks across components ──► Config
//!                       └── all problems, together ──► Problems
//! ```
//!
//! Nothing is ignored: an unknown key in the file or an unknown `PEAT_*` variable prevents startup. Variables
//! and files are read through [`Environment`].

pub mod addresses;
mod bucket_url;
mod check;
mod check_cluster;
mod check_identity;
mod check_ingress;
mod check_keys;
mod components;
pub mod duration;
mod flags;
mod ingress_url;
mod log_filter;
mod network;
mod path;
mod public_url;
mod raw;
mod recent_problems;
pub mod reference;
mod setting;
mod sources;
pub mod telemetry;
#[cfg(test)]
mod tests;
mod tile_url;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

pub use bucket_url::{BucketUrl, BucketUrlError};
pub use check::{TokenError, check_admin_tokens, check_cluster_token};
pub use components::{
    Backup, Cdc, Cluster, Gateway, Identity, Ingress, Keys, Log, Mesh, SECTIONS, Storage,
};
pub use flags::Flags;
pub use ingress_url::{IngressUrl, IngressUrlError};
pub use network::Network;
pub use path::{PathError, argument as path_argument, read as read_path};
pub use peat_gateway_host::environment::{Environment, Process};
pub use peat_gateway_host::secret::Secret;
pub use public_url::is_public_url;
pub use recent_problems::recent_problems;
pub use setting::{Kind, Section, Setting};
pub use tile_url::tile_archive_path;

use raw::RawConfig;

/// A node's complete, validated configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// HTTP API and data directory.
    pub gateway: Gateway,
    /// Sign-in through identity providers.
    pub identity: Identity,
    /// The provider that `identity` describes, with its CA bundle loaded.
    pub oidc: Option<peat_gateway_identity::oidc::Settings>,
    /// The keys and key providers that encrypt secrets.
    pub keys: Keys,
    /// Cluster settings. After loading, `node_name` is always set, and `peer_address` is set if `peer_bind` is.
    pub cluster: Cluster,
    /// Disk limits and integrity checks for the data directory.
    pub storage: Storage,
    /// How the leader observes meshes. After loading, `port_fallback` is always set.
    pub mesh: Mesh,
    /// How changes are delivered to sinks.
    pub cdc: Cdc,
    /// Control-plane commands over NATS.
    pub ingress: Ingress,
    /// Scheduled snapshots.
    pub backup: Backup,
    /// The level and format of the node's log output.
    pub log: Log,
    /// Secret files that are reloaded when they change.
    pub secret_files: SecretFiles,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
}

/// The files that secrets were read from, kept for reloading.
#[derive(Clone, Debug, Default)]
pub struct SecretFiles {
    /// The admin token file.
    pub admin_token: Option<PathBuf>,
    /// The cluster token file.
    pub cluster_token: Option<PathBuf>,
    /// The Vault token file.
    pub vault_token: Option<PathBuf>,
    /// The Vault secret ID file.
    pub vault_secret_id: Option<PathBuf>,
}

/// All problems found in a configuration, one sentence each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problems(pub Vec<String>);

impl fmt::Display for Problems {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.len();
        let plural = if count == 1 { "" } else { "s" };
        write!(formatter, "the configuration has {count} problem{plural}:")?;
        self.0.iter().try_for_each(|problem| write!(formatter, "\n  - {problem}"))
    }
}

impl std::error::Error for Problems {}

/// Every setting, in the order of the reference page.
pub fn settings() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.iter().flat_map(|section| section.settings)
}

impl Config {
    /// Reads all sources and validates the result.
    ///
    /// # Errors
    /// All problems found, reported together. Nothing has been started.
    pub fn load(flags: &Flags, environment: &dyn Environment) -> Result<Self, Problems> {
        let variables = environment.variables();
        let mut given = RawConfig::new(environment);
        let variable = || variables.get("PEAT_CONFIG").map(|file| path::read(file));
        let file = flags.config.clone().map(Ok).or_else(variable);
        match &file {
            Some(Ok(path)) => match environment.read_file(path) {
                Ok(text) => sources::read_file(&mut given, path, &text),
                Err(error) => {
                    given.problem(format!("could not read {}: {error}", path.display()));
                }
            },
            Some(Err(why)) => given.problem(format!("environment variable PEAT_CONFIG is {why}")),
            None => {}
        }
        sources::read_variables(&mut given, variables.iter());
        sources::read_flags(&mut given, flags);

        let gateway = Gateway::read(&mut given);
        let identity = Identity::read(&mut given);
        let keys = Keys::read(&mut given);
        let cluster = Cluster::read(&mut given);
        let storage = Storage::read(&mut given);
        let mut mesh = Mesh::read(&mut given);
        let cdc = Cdc::read(&mut given);
        let ingress = Ingress::read(&mut given);
        let backup = Backup::read(&mut given);
        let mut log = Log::read(&mut given);
        // Validate each component even if another one failed to parse.
        if let Some(gateway) = &gateway {
            check::gateway(&mut given, gateway);
        }
        let oidc = identity.as_ref().and_then(|identity| {
            check_identity::identity(&mut given, identity);
            check_identity::provider(&mut given, identity, environment)
        });
        if let Some(keys) = &keys {
            check_keys::keys(&mut given, keys, cluster.as_ref());
        }
        if let Some(cluster) = &cluster {
            let data_dir = gateway.as_ref().map(|gateway| &gateway.data_dir);
            let is_new = !data_dir.is_some_and(|directory| environment.holds_anything(directory));
            check_cluster::cluster(&mut given, cluster, is_new);
        }
        if let Some(storage) = &storage {
            check::storage(&mut given, storage);
        }
        if let Some(mesh) = &mut mesh {
            check::mesh(&mut given, mesh);
        }
        if let Some(cdc) = &cdc {
            check::cdc(&mut given, cdc);
        }
        if let Some(ingress) = &ingress {
            check_ingress::ingress(&mut given, ingress);
        }
        if let Some(backup) = &backup {
            check::backup(&mut given, backup, gateway.as_ref(), keys.as_ref());
            if backup.recovery_key.is_some() && file.is_none() {
                given.problem(
                    "backup.recovery_key: needs a configuration file; pass --config".into(),
                );
            }
        }
        if let Some(log) = &mut log {
            check::log(&mut given, log);
        }
        let secret_files = SecretFiles {
            admin_token: given.file("gateway.admin_token"),
            cluster_token: given.file("cluster.token"),
            vault_token: given.file("keys.vault_token"),
            vault_secret_id: given.file("keys.vault_secret_id"),
        };
        let problems = given.into_problems();
        match (gateway, identity, keys, cluster, storage, mesh, cdc, ingress, backup, log) {
            (
                Some(gateway),
                Some(identity),
                Some(keys),
                Some(cluster),
                Some(storage),
                Some(mesh),
                Some(cdc),
                Some(ingress),
                Some(backup),
                Some(log),
            ) if problems.is_empty() => {
                let mut config = Self {
                    gateway,
                    identity,
                    oidc,
                    keys,
                    cluster,
                    storage,
                    mesh,
                    cdc,
                    ingress,
                    backup,
                    log,
                    secret_files,
                    file: file.and_then(Result::ok),
                };
                config.fill_in(&environment.host_name());
                Ok(config)
            }
            _ => Err(Problems(problems)),
        }
    }

    /// Returns every setting by its key, without secrets. An unset setting has no value.
    pub fn redacted(&self) -> BTreeMap<String, Option<String>> {
        let sections: [_; SECTIONS.len()] = [
            self.gateway.redacted(),
            self.identity.redacted(),
            self.keys.redacted(),
            self.cluster.redacted(),
            self.storage.redacted(),
            self.mesh.redacted(),
            self.cdc.redacted(),
            self.ingress.redacted(),
            self.backup.redacted(),
            self.log.redacted(),
        ];
        sections.into_iter().flatten().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// Fills in defaults that depend on other settings or on the host.
    fn fill_in(&mut self, host_name: &str) {
        let gateway = &mut self.gateway;
        let host = match gateway.bind.ip() {
            ip if ip.is_unspecified() => host_name.to_owned(),
            ip if ip.is_ipv6() => format!("[{ip}]"),
            ip => ip.to_string(),
        };
        let port = gateway.bind.port();
        let scheme = if gateway.tls_cert.is_some() { "https" } else { "http" };
        gateway.http_advertise.get_or_insert_with(|| format!("{scheme}://{host}:{port}"));
        let data_dir = &gateway.data_dir;
        self.cdc.file_sink_dir.get_or_insert_with(|| data_dir.join("sinks"));
        self.cluster.node_name.get_or_insert_with(|| host_name.to_owned());
        if let Some(bind) = self.cluster.peer_bind {
            self.cluster.peer_address.get_or_insert_with(|| bind.to_string());
        }
    }
}

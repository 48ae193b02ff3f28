//! Cross-setting validation, run after each setting has been parsed.

#[cfg(feature = "webhook")]
use std::collections::BTreeMap;
use std::path::{Path, absolute};
use std::time::Duration;

use peat_gateway_host::missing_feature::missing_feature;
use reqwest::Url;

use super::addresses::{check_advertised, check_brokers};
use super::raw::RawConfig;
use super::tile_url::{is_template, tile_archive_path};
use super::{Backup, BucketUrl, Cdc, Gateway, Keys, Log, Mesh, Secret, Storage, log_filter};

/// Minimum token length in bytes. Shorter tokens could be guessed.
const TOKEN_BYTES_MIN: usize = 16;
/// Maximum number of admin tokens. Every request is compared against each of them.
const ADMIN_TOKENS_MAX: usize = 8;
/// Minimum stall threshold. A sync on an ordinary disk takes less, and on a busy disk not much more.
const DISK_STALL_MS_MIN: u64 = 100;
/// Maximum percentage of a disk that can be reserved as free space.
const DISK_FREE_PERCENT_MAX: u64 = 50;
/// Minimum log size limit: a few maximum-size entries, plus room to purge incrementally.
const LOG_MIB_MIN: u64 = 8;
/// Number of ports that can be assigned to formations, starting at the port of `mesh.bind`: one per mesh slot.
const DEDICATED_PORTS_MAX: u16 = 4096;
/// Minimum memory budget, which holds a few hundred small documents.
const MEMORY_BUDGET_MIB_MIN: u64 = 16;
/// Maximum lead time of a graceful shutdown. A supervisor waits no longer than this before it kills the
/// process.
const DRAIN_LEAD_MAX: Duration = Duration::from_secs(60);

pub(super) fn gateway(given: &mut RawConfig, gateway: &Gateway) {
    if gateway.audit_checkpoint_interval_s == 0 {
        given.problem("gateway.audit_checkpoint_interval_s: must be at least 1".into());
    }
    let open = !gateway.bind.ip().is_loopback() && gateway.admin_token.is_none();
    // A token that is set but unreadable is reported separately.
    if open && !gateway.insecure_open && !given.has("gateway.admin_token") {
        given.problem(format!(
            "gateway.bind: {} is reachable from other machines, and no PEAT_ADMIN_TOKEN is set; set one, \
             bind to loopback, or pass --insecure-open",
            gateway.bind
        ));
    }
    if gateway.tls_cert.is_some() != gateway.tls_key.is_some() {
        given.problem(
            "gateway: PEAT_TLS_CERT and PEAT_TLS_KEY must be used together; set both or neither"
                .into(),
        );
    }
    if let Some(tokens) = &gateway.admin_token
        && let Err(problem) = check_admin_tokens(tokens)
    {
        given.problem(format!("gateway.admin_token: {problem}"));
    }
    if !(100..=3_600_000).contains(&gateway.reload_check_ms) {
        given.problem(format!(
            "gateway.reload_check_ms: {} is not between 100 and 3600000",
            gateway.reload_check_ms
        ));
    }
    if Duration::from_millis(gateway.drain_lead_ms) > DRAIN_LEAD_MAX {
        given.problem(format!(
            "gateway.drain_lead_ms: {} exceeds the maximum of {}",
            gateway.drain_lead_ms,
            DRAIN_LEAD_MAX.as_millis()
        ));
    }
    for name in &gateway.trusted_proxy_names {
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
            given.problem(format!(
                "gateway.trusted_proxy_names: {name:?} is not a host name; omit the scheme and port, and list \
                 networks in PEAT_TRUSTED_PROXIES"
            ));
        }
    }
    if let Some(url) = &gateway.ui_tile_url
        && !is_template(url)
        && tile_archive_path(url).is_none()
    {
        given.problem(
            "gateway.ui_tile_url: expected a URL such as https://tiles.example.com/{z}/{x}/{y}.png, with a host \
             name or IPv4 address, no other placeholder, and no user name or password; or the URL of a PMTiles \
             file, such as file:///srv/region.pmtiles"
                .into(),
        );
    }
    if let Some(url) = &gateway.http_advertise
        && !has_scheme(url, &["http", "https"])
    {
        given.problem(format!("gateway.http_advertise: {url:?} is not an http or https URL"));
    }
}

/// Returns whether `url` has a host and one of these schemes, compared case-insensitively.
pub(super) fn has_scheme(url: &str, schemes: &[&str]) -> bool {
    Url::parse(url).is_ok_and(|url| schemes.contains(&url.scheme()) && url.has_host())
}

/// Why a token is invalid. The message reveals nothing about the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The secret lists too many admin tokens.
    #[error("the secret has more than {ADMIN_TOKENS_MAX} lines")]
    TooMany,
    /// An admin token contains a character other than printable ASCII.
    #[error("the secret contains characters that are not valid in an HTTP header")]
    InvalidCharacter,
    /// A token is short enough to be guessed.
    #[error("the secret has fewer than {TOKEN_BYTES_MIN} bytes")]
    TooShort,
}

/// Validates the admin tokens, one per line.
///
/// # Errors
/// See [`TokenError`].
pub fn check_admin_tokens(tokens: &Secret) -> Result<(), TokenError> {
    if tokens.expose().lines().count() > ADMIN_TOKENS_MAX {
        return Err(TokenError::TooMany);
    }
    if !tokens.expose().bytes().all(|byte| byte == b'\n' || (b' '..=b'~').contains(&byte)) {
        return Err(TokenError::InvalidCharacter);
    }
    tokens.expose().lines().try_for_each(check_token)
}

/// Validates the cluster token.
///
/// # Errors
/// The token is too short.
pub fn check_cluster_token(token: &Secret) -> Result<(), TokenError> {
    check_token(token.expose())
}

fn check_token(token: &str) -> Result<(), TokenError> {
    if token.len() < TOKEN_BYTES_MIN {
        return Err(TokenError::TooShort);
    }
    Ok(())
}

pub(super) fn storage(given: &mut RawConfig, storage: &Storage) {
    let restart_ms = storage.disk_stall_restart_s.saturating_mul(1_000);
    if storage.disk_stall_ms < DISK_STALL_MS_MIN {
        given.problem(format!(
            "storage.disk_stall_ms: {} is below {DISK_STALL_MS_MIN}; normal disk syncs can take that long",
            storage.disk_stall_ms
        ));
    }
    if restart_ms != 0 && restart_ms <= storage.disk_stall_ms {
        given.problem(format!(
            "storage.disk_stall_restart_s: {} s must be greater than the stall threshold of {} ms",
            storage.disk_stall_restart_s, storage.disk_stall_ms
        ));
    }
    if storage.disk_free_percent_min > DISK_FREE_PERCENT_MAX {
        given.problem(format!(
            "storage.disk_free_percent_min: {} exceeds the maximum of {DISK_FREE_PERCENT_MAX}",
            storage.disk_free_percent_min
        ));
    }
    if (1..LOG_MIB_MIN).contains(&storage.log_mib_max) {
        given.problem(format!("storage.log_mib_max: must be 0 or at least {LOG_MIB_MIN}"));
    }
    if storage.scrub_mib_per_s == 0 {
        given.problem(
            "storage.scrub_mib_per_s: must be greater than 0; set scrub_interval_s = 0 to disable scrubs".into(),
        );
    }
}

pub(super) fn mesh(given: &mut RawConfig, mesh: &mut Mesh) {
    // Advertised and exposed ports are computed from the slots, so they don't follow a formation to another port.
    let needs_exact_ports = !mesh.advertise.is_empty() || mesh.service_ports != 0;
    let is_default = !given.has("mesh.bind") && !needs_exact_ports;
    if *mesh.port_fallback.get_or_insert(is_default) && needs_exact_ports {
        given.problem(
            "mesh.port_fallback: set together with PEAT_MESH_ADVERTISE or PEAT_MESH_SERVICE_PORTS, which \
             require fixed ports; unset it"
                .into(),
        );
    }
    if let Some(mib) = mesh.memory_budget_mib.filter(|mib| *mib < MEMORY_BUDGET_MIB_MIN) {
        given.problem(format!(
            "mesh.memory_budget_mib: {mib} is below {MEMORY_BUDGET_MIB_MIN}; raise it, or unset it to derive it \
             from the memory limit"
        ));
    }
    for entry in &mesh.advertise {
        if let Err(problem) = check_advertised(entry) {
            given.problem(format!("mesh.advertise: {problem}"));
        }
    }
    if !mesh.advertise.is_empty() && mesh.bind.port() == 0 {
        given.problem(
            "mesh.advertise: set, but PEAT_MESH_BIND has port 0, so ports change; set a fixed port"
                .into(),
        );
    }
    shared_port(given, mesh);
}

fn shared_port(given: &mut RawConfig, mesh: &Mesh) {
    for entry in &mesh.shared_advertise {
        if let Err(problem) = check_advertised(entry) {
            given.problem(format!("mesh.shared_advertise: {problem}"));
        }
    }
    let first = mesh.bind.port();
    let last = first.saturating_add(DEDICATED_PORTS_MAX - 1);
    // With a fallback, a formation avoids the shared port.
    let is_reserved =
        |port| first != 0 && mesh.port_fallback != Some(true) && (first..=last).contains(&port);
    match mesh.shared_port {
        Some(0) => given.problem("mesh.shared_port: must not be 0; set a fixed port".into()),
        Some(port) if is_reserved(port) => given.problem(format!(
            "mesh.shared_port: {port} is reserved for a formation's dedicated port; choose a port outside \
             {first} to {last}"
        )),
        None if !mesh.shared_advertise.is_empty() && !given.has("mesh.shared_port") => given.problem(
            "mesh.shared_advertise: set without PEAT_MESH_SHARED_PORT; set both or neither".into(),
        ),
        _ => {}
    }
}

pub(super) fn cdc(given: &mut RawConfig, cdc: &Cdc) {
    if !(1..=5).contains(&cdc.nats_stream_replicas) {
        given.problem(format!(
            "cdc.nats_stream_replicas: {} is not between 1 and 5",
            cdc.nats_stream_replicas
        ));
    }
    #[cfg(feature = "webhook")]
    if let Some(proxy) = &cdc.webhook_proxy
        && let Err(problem) =
            peat_gateway_net::proxy::for_webhooks(proxy.expose(), &BTreeMap::new())
    {
        given.problem(format!("cdc.webhook_proxy: {problem}"));
    }
    match cdc.kafka_brokers.as_deref().map(check_brokers) {
        Some(_) if !cfg!(feature = "kafka") => {
            given.problem(format!("cdc.kafka_brokers {}", missing_feature("kafka")));
        }
        Some(Err(problem)) => given.problem(format!("cdc.kafka_brokers: {problem}")),
        Some(Ok(())) | None => {}
    }
    let Some(url) = &cdc.nats_url else { return };
    if !cfg!(feature = "nats") {
        given.problem(format!("cdc.nats_url {}", missing_feature("nats")));
    } else if !url.split(',').all(|url| has_scheme(url.trim(), &["nats", "tls"])) {
        // The URL may contain a password, so the message omits it.
        given.problem("cdc.nats_url: must begin with nats:// or tls://".into());
    } else if url.contains('@') {
        given.problem("cdc.nats_url: set credentials on the sink, not in the URL".into());
    }
}

pub(super) fn backup(
    given: &mut RawConfig,
    backup: &Backup,
    gateway: Option<&Gateway>,
    keys: Option<&Keys>,
) {
    if backup.interval_s == 0 {
        given.problem("backup.interval_s: must be at least 1".into());
    }
    if backup.keep == 0 {
        given.problem("backup.keep: must be at least 1".into());
    }
    let lacks_key = |keys: &Keys| {
        keys.provider() == "plaintext" || (keys.provider() == "local" && keys.kek.is_none())
    };
    let problem = match backup.dir.as_deref().map_or(Ok(None), BucketUrl::parse) {
        Err(error) => error.to_string(),
        Ok(Some(_)) if !cfg!(feature = "s3") => format!("a bucket {}", missing_feature("s3")),
        Ok(Some(_)) if keys.is_some_and(lacks_key) => {
            "backups in a bucket are encrypted, and their key must outlive this node's disk; set PEAT_KEK_FILE, \
             PEAT_VAULT_ADDR or PEAT_KMS_KEY_ARN"
                .into()
        }
        Ok(Some(_)) => return,
        Ok(None) => return backup_directory(given, backup, gateway),
    };
    given.problem(format!("backup.dir: {problem}"));
}

fn backup_directory(given: &mut RawConfig, backup: &Backup, gateway: Option<&Gateway>) {
    // Compare absolute paths, because `data/backups` is also inside `./data`.
    let resolve = |path: &Path| absolute(path).unwrap_or_else(|_| path.to_owned());
    if let Some(dir) = &backup.dir
        && let Some(gateway) = gateway
        && resolve(dir).starts_with(resolve(&gateway.data_dir))
    {
        given.problem(format!(
            "backup.dir: {} is inside the data directory and would be lost with it; choose a path outside it",
            dir.display()
        ));
    }
}

pub(super) fn log(given: &mut RawConfig, log: &mut Log) {
    match log_filter::read(&log.filter) {
        Ok(filter) => log.filter = filter,
        Err(problem) => given.problem(format!("log.filter: {problem}")),
    }
    if !["text", "json"].contains(&log.format.as_str()) {
        given.problem(format!("log.format: {:?} is neither text nor json", log.format));
    }
}

//! The periodic tasks that publish the state in every node's metrics and problems.

mod backup_key;
mod certificates;
mod completeness;
mod crls;
mod disk;
mod documents;
mod enrollments;
mod expiry;
mod fips_keys;
mod forwarding;
mod history;
mod moves;
mod node;
mod notifiers;
mod presence;
mod problems;
mod providers;
mod quotas;
mod rotations;
mod settings;
mod sinks;
mod tokens;
mod unmatched_people;
mod upgrade;
mod voters;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use peat_gateway_api::ServerCertificate;
use peat_gateway_backup::BackupControl;
use peat_gateway_cluster::Handle;
use peat_gateway_control::cluster::vitals::Nodes;
use peat_gateway_control::devices::Devices;
use peat_gateway_control::documents::Documents;
use peat_gateway_control::documents::completeness::Completeness;
use peat_gateway_control::keys::Keys;
use peat_gateway_control::providers::Providers;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_keys::Keyring;
use prometheus::Registry;
use tokio::task::JoinSet;

/// How long an expired credential is remembered as the ending of its problem, in ms. It outlasts a notifier's longest delay.
const ENDING_KEPT_MS: u64 = 2 * 86_400_000;

/// What the tasks read, and where they publish it.
#[derive(Clone)]
pub(super) struct Context {
    pub handle: Handle,
    pub completeness: Completeness,
    pub providers: Providers,
    pub devices: Devices,
    pub documents: Documents,
    pub keys: Keys,
    pub nodes: Nodes,
    pub backups: Option<Arc<BackupControl>>,
    /// The keys that the configuration names.
    pub configured_keys: Option<Keyring>,
    /// The file of the key that this node generated, if it has one.
    pub generated_key: Option<PathBuf>,
    pub api_certificate: Option<ServerCertificate>,
    pub peer_ca: Option<PathBuf>,
    pub registry: Registry,
    pub problems: ProblemRegistry,
}

pub(super) fn spawn(tasks: &mut JoinSet<()>, context: &Context) {
    tasks.spawn(backup_key::watch(context.clone()));
    tasks.spawn(completeness::watch(context.clone()));
    tasks.spawn(certificates::watch(context.clone()));
    tasks.spawn(enrollments::watch(context.clone()));
    tasks.spawn(problems::watch(context.clone()));
    tasks.spawn(node::watch(context.clone()));
    tasks.spawn(crls::watch(context.clone()));
    tasks.spawn(expiry::watch(context.clone()));
    tasks.spawn(documents::watch(context.clone()));
    tasks.spawn(fips_keys::watch(context.clone()));
    tasks.spawn(forwarding::watch(context.clone()));
    tasks.spawn(history::watch(context.clone()));
    tasks.spawn(providers::watch(context.clone()));
    tasks.spawn(disk::watch(context.clone()));
    tasks.spawn(moves::watch(context.clone()));
    tasks.spawn(notifiers::watch(context.clone()));
    tasks.spawn(presence::watch(context.clone()));
    tasks.spawn(quotas::watch(context.clone()));
    tasks.spawn(rotations::watch(context.clone()));
    tasks.spawn(settings::watch(context.clone()));
    tasks.spawn(sinks::watch(context.clone()));
    tasks.spawn(tokens::watch(context.clone()));
    tasks.spawn(unmatched_people::watch(context.clone()));
    tasks.spawn(upgrade::watch(context.clone()));
    tasks.spawn(voters::watch(context.clone()));
}

/// Formats a time for a problem's message.
fn timestamp(unix_ms: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(unix_ms)).to_string()
}

/// Formats a number with the singular or the plural of what follows it.
fn counted(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}

/// Returns when a credential is due for replacement: shortly before it expires, and not before three quarters of its
/// life have passed, so that a short-lived one isn't a problem from the start.
fn due_at(issued_at: u64, expires_at: u64, warning_ms: u64) -> u64 {
    expires_at - warning_ms.min(expires_at.saturating_sub(issued_at) / 4)
}

/// Lists the first ten names, and counts the rest.
fn first_names(names: &[String]) -> String {
    match names.split_at(names.len().min(10)) {
        (first, []) => first.join(", "),
        (first, rest) => format!("{} and {} more", first.join(", "), rest.len()),
    }
}

//! The periodic tasks that publish the state in every node's metrics and problems.

mod completeness;
mod crls;
mod disk;
mod documents;
mod expiry;
mod history;
mod moves;
mod notifiers;
mod presence;
mod providers;
mod quotas;
mod sinks;
mod tokens;

use std::path::PathBuf;

use peat_gateway_cluster::Handle;
use peat_gateway_control::completeness::Completeness;
use peat_gateway_control::devices::Devices;
use peat_gateway_control::documents::Documents;
use peat_gateway_control::providers::Providers;
use peat_gateway_host::problems::ProblemRegistry;
use prometheus::Registry;
use tokio::task::JoinSet;

/// What the tasks read, and where they publish it.
#[derive(Clone)]
pub(super) struct Context {
    pub handle: Handle,
    pub completeness: Completeness,
    pub providers: Providers,
    pub devices: Devices,
    pub documents: Documents,
    pub peer_ca: Option<PathBuf>,
    pub registry: Registry,
    pub problems: ProblemRegistry,
}

pub(super) fn spawn(tasks: &mut JoinSet<()>, context: &Context) {
    tasks.spawn(completeness::watch(context.clone()));
    tasks.spawn(crls::watch(context.clone()));
    tasks.spawn(expiry::watch(context.clone()));
    tasks.spawn(documents::watch(context.clone()));
    tasks.spawn(history::watch(context.clone()));
    tasks.spawn(providers::watch(context.clone()));
    tasks.spawn(disk::watch(context.clone()));
    tasks.spawn(moves::watch(context.clone()));
    tasks.spawn(notifiers::watch(context.clone()));
    tasks.spawn(presence::watch(context.clone()));
    tasks.spawn(quotas::watch(context.clone()));
    tasks.spawn(sinks::watch(context.clone()));
    tasks.spawn(tokens::watch(context.clone()));
}

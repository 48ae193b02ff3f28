//! Three gateway nodes as `serve` runs them. Like the etcd nodes in the comparison, they use no TLS
//! among themselves.

use std::path::{Path, PathBuf};

use anyhow::Context;
use peat_gateway_cli::tool::gateway_command;
use peat_gateway_crypto::random;
use peat_gateway_harness::{Member, Plan};

use super::cluster::{Cluster, reset_directory};
use super::load::create_records;
use super::protocol::{Protocol, VALUE_BYTES};
use super::servers::{Servers, free_ports};

/// Prepares three nodes with new data directories, starts them, and creates the clients' registers.
///
/// # Errors
/// The servers don't start.
pub(super) async fn start(directory: &Path, registers: usize) -> anyhow::Result<Cluster> {
    let mut cluster = prepare(directory, &["serve".into()])?;
    cluster.start().await?;
    create_records(&cluster.hosts, |number| format!("register-{number}"), registers, VALUE_BYTES)
        .await?;
    Ok(cluster)
}

/// Prepares three nodes with new data directories; `arguments` selects the subcommand that they run.
///
/// # Errors
/// A directory can't be created, or no port is free.
pub(super) fn prepare(directory: &Path, arguments: &[PathBuf]) -> anyhow::Result<Cluster> {
    reset_directory(directory)?;
    let ports = free_ports(6)?;
    let member = |node: usize| {
        let name = format!("node-{node}");
        Member::new(&name, "127.0.0.1", ports[node], ports[node + 3], directory.join(&name))
    };
    let mut key = [0; 32];
    let mut token = [0; 32];
    random::fill(&mut key).context("could not generate a key")?;
    random::fill(&mut token).context("could not generate a token")?;
    let plan = Plan::new((0..3).map(member).collect(), &directory.join("sinks"))
        .with("PEAT_KEK", hex::encode(key))
        .with("PEAT_CLUSTER_TOKEN", hex::encode(token))
        .with("PEAT_IDP_ALLOW_PRIVATE", "true")
        .with("PEAT_LOG", "warn,openraft=error");
    let mut hosts = Vec::new();
    let mut servers = Servers::default();
    for (member, environment) in plan.nodes() {
        let mut command =
            gateway_command(|_| false).context("could not find the gateway's binary")?;
        command.args(arguments).envs(environment);
        servers.add(command, directory.join(format!("{}.log", member.name)));
        hosts.push(member.http_address());
    }
    Ok(Cluster { protocol: Protocol::Gateway, hosts, servers })
}

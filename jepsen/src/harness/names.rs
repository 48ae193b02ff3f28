//! Host names for the nodes, as on Kubernetes, and a DNS server that never responds.
//!
//! The names are in `/etc/hosts`, which is replaced only inside the run's mount namespace. Once they are withdrawn,
//! lookups go to the server and time out.

use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::network::{HostIndex, Network, address};
use super::{command, isolation};

/// Returns a node's host name.
pub(crate) fn of(network: &Network, host: HostIndex) -> String {
    format!("{}.peers.test", network.name(host))
}

/// Makes the names resolvable, and returns the server's socket. Must be called in the clients' namespace.
pub(crate) fn install(network: &Network) -> Result<UdpSocket> {
    let server = address(network.clients());
    publish(network)?;
    std::fs::write(file("resolv.conf"), format!("nameserver {server}\n"))?;
    for name in ["hosts", "resolv.conf"] {
        let source = file(name).display().to_string();
        command::run("mount", &["--bind", &source, &format!("/etc/{name}")])?;
    }
    UdpSocket::bind((server, 53)).context("bind the DNS server's socket")
}

pub(crate) fn publish(network: &Network) -> Result<()> {
    write_hosts(
        (0..network.nodes()).map(|host| format!("{} {}\n", address(host), of(network, host))),
    )
}

pub(crate) fn withdraw() -> Result<()> {
    write_hosts([])
}

fn write_hosts(lines: impl IntoIterator<Item = String>) -> Result<()> {
    let lines: String = lines.into_iter().collect();
    std::fs::write(file("hosts"), format!("127.0.0.1 localhost\n{lines}"))
        .context("write the hosts file")
}

fn file(name: &str) -> PathBuf {
    Path::new(isolation::MOUNT_ROOT).join(name)
}

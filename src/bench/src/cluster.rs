//! A running three-node cluster of either the gateway or etcd.

use std::path::Path;

use anyhow::anyhow;
use peat_gateway_harness::leader_url;

use super::http::{self, Connection, Request};
use super::protocol::{ETCD_STATUS, Protocol, Workload};
use super::servers::{Servers, wait_until};

/// Three server processes, and how clients reach them.
pub(super) struct Cluster {
    pub(super) protocol: Protocol,
    /// The `host:port` on which each node accepts client requests.
    pub(super) hosts: Vec<String>,
    pub(super) servers: Servers,
}

impl Cluster {
    /// Starts any nodes that aren't running, and waits until all are ready and there is a leader.
    ///
    /// # Errors
    /// The nodes aren't ready in time, or one has exited.
    pub(super) async fn start(&mut self) -> anyhow::Result<()> {
        self.servers.start_all()?;
        for node in 0..self.hosts.len() {
            self.wait_ready(node).await?;
        }
        self.leader().await.map(drop)
    }

    /// Waits until a node is ready.
    ///
    /// # Errors
    /// As [`Cluster::start`].
    pub(super) async fn wait_ready(&mut self, node: usize) -> anyhow::Result<()> {
        let host = self.hosts[node].clone();
        let protocol = self.protocol;
        wait_until(&mut self.servers, "a node to be ready", || is_ready(&host, protocol)).await
    }

    /// Creates a gateway resource, retrying while the cluster is unavailable or overloaded.
    ///
    /// # Errors
    /// The request is rejected, or a node has exited.
    pub(super) async fn create(&mut self, path: &str, body: &str) -> anyhow::Result<()> {
        let host = self.hosts[0].clone();
        let created = wait_until(&mut self.servers, "a resource to be created", || async {
            let response = http::send(&host, Request::json("POST", path, body)).await.ok()?;
            match response.status {
                201 | 409 => Some(Ok(())),
                429 | 503 | 504 => None,
                status => Some(Err(anyhow!("POST {path} returned {status}: {}", response.text()))),
            }
        });
        created.await?
    }

    /// Polls a gateway resource until it is as expected.
    ///
    /// # Errors
    /// The wait timed out, or a node has exited.
    pub(super) async fn wait_for(
        &mut self,
        path: &str,
        is_expected: impl Fn(&serde_json::Value) -> bool,
    ) -> anyhow::Result<()> {
        wait_until(&mut self.servers, path, || async {
            let response = http::send(&self.hosts[0], Request::get(path)).await.ok()?;
            is_expected(&serde_json::from_slice(&response.body).ok()?).then_some(())
        })
        .await
    }

    /// Waits for a leader, and returns its index.
    ///
    /// # Errors
    /// No leader is elected in time.
    pub(super) async fn leader(&mut self) -> anyhow::Result<usize> {
        let hosts = self.hosts.clone();
        let protocol = self.protocol;
        wait_until(&mut self.servers, "a leader", || find_leader(&hosts, protocol)).await
    }

    /// Waits until a node other than the one at index `node` is the leader.
    ///
    /// # Errors
    /// No other node becomes leader in time.
    pub(super) async fn wait_for_new_leader(&mut self, node: usize) -> anyhow::Result<()> {
        let hosts = self.hosts.clone();
        let protocol = self.protocol;
        let another = || async {
            find_leader(&hosts, protocol).await.filter(|leader| *leader != node).map(drop)
        };
        wait_until(&mut self.servers, "another leader", another).await
    }
}

/// Whether a node is ready: the gateway passes its readiness check, or etcd accepts a write.
async fn is_ready(host: &str, protocol: Protocol) -> Option<()> {
    let request = match protocol {
        Protocol::Gateway => Request::get("/readyz"),
        Protocol::Etcd => protocol.request(Workload::Write, "register-0", 0),
    };
    Connection::http2(host).await.ok()?.send(request).await.ok()?.is_ok().then_some(())
}

/// Finds the leader from the status that the nodes report.
async fn find_leader(hosts: &[String], protocol: Protocol) -> Option<usize> {
    for (node, host) in hosts.iter().enumerate() {
        match protocol {
            Protocol::Gateway => {
                let Ok(response) = http::send(host, Request::get("/cluster")).await else {
                    continue;
                };
                let cluster = serde_json::from_slice(&response.body).unwrap_or_default();
                let Some(leader) = leader_url(&cluster) else { continue };
                return hosts.iter().position(|host| leader.ends_with(&format!("//{host}")));
            }
            Protocol::Etcd => {
                let Ok(mut connection) = Connection::http2(host).await else { continue };
                let Ok(response) = connection.send(Request::grpc(ETCD_STATUS, &[])).await else {
                    continue;
                };
                if Protocol::etcd_leads(&response.body) == Some(true) {
                    return Some(node);
                }
            }
        }
    }
    None
}

/// Creates an empty directory for a cluster. Previous content is removed and the removal is synced, so that
/// it causes no disk I/O later.
///
/// # Errors
/// The directory can't be created.
pub(super) fn reset_directory(directory: &Path) -> std::io::Result<()> {
    if directory.exists() {
        std::fs::remove_dir_all(directory)?;
        rustix::fs::sync();
    }
    std::fs::create_dir_all(directory)
}

//! A running three-node cluster of either the gateway or etcd.

use std::path::Path;

use anyhow::anyhow;
use peat_gateway_harness::leader_url;

use super::http::Connection;
use super::http2::{Http2, Method, Request};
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
            let mut connection = Connection::open(&host).await.ok()?;
            match connection.send("POST", path, body).await.ok()? {
                201 | 409 => Some(Ok(())),
                429 | 503 | 504 => None,
                status => {
                    let response = String::from_utf8_lossy(connection.body()).into_owned();
                    Some(Err(anyhow!("POST {path} returned {status}: {response}")))
                }
            }
        });
        created.await?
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
    let mut connection = Http2::open(host, false).await.ok()?;
    let ready = match protocol {
        Protocol::Gateway => {
            let path = "/readyz";
            let request = Request { method: Method::Get, path, grpc: false, body: &[] };
            connection.exchange(request).await.ok()?
        }
        Protocol::Etcd => {
            let stream = protocol.send(&mut connection, Workload::Write, "register-0", 0).ok()?;
            connection.response(stream).await.ok()?
        }
    };
    ready.is_ok().then_some(())
}

/// Finds the leader from the status that the nodes report.
async fn find_leader(hosts: &[String], protocol: Protocol) -> Option<usize> {
    for (node, host) in hosts.iter().enumerate() {
        match protocol {
            Protocol::Gateway => {
                let Ok(mut connection) = Connection::open(host).await else { continue };
                if connection.send("GET", "/cluster", "").await.ok() != Some(200) {
                    continue;
                }
                let cluster = serde_json::from_slice(connection.body()).unwrap_or_default();
                let Some(leader) = leader_url(&cluster) else { continue };
                return hosts.iter().position(|host| leader.ends_with(&format!("//{host}")));
            }
            Protocol::Etcd => {
                let Ok(mut connection) = Http2::open(host, false).await else { continue };
                let method = Method::Post;
                let path = ETCD_STATUS;
                let request = Request { method, path, grpc: true, body: &[] };
                let Ok(response) = connection.exchange(request).await else { continue };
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

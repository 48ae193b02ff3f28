//! The demo's address: a TCP load balancer that keeps the admin UI and the API reachable whichever node is killed.
//!
//! It prefers the first node, so that `--port` leads to that node whenever it is ready.

use std::io;
use std::net::{Ipv4Addr, TcpListener as StdListener};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_client::{Client, requests};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Maximum number of forwarded connections. Further ones wait in the listen queue. Each takes two file descriptors.
const CONNECTIONS_MAX: usize = 256;
/// How long a node has to report that it is ready before the next one is tried.
const READINESS_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failed `accept`, which usually means that the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A node that connections can be forwarded to.
pub(super) struct Backend {
    /// The port of the node's HTTP API on loopback.
    pub(super) port: u16,
    /// A client of only this node.
    pub(super) client: Client,
}

/// The running load balancer. Dropping it closes the listener and all connections.
pub(super) struct Balancer {
    _task: JoinSet<()>,
}

impl Balancer {
    /// Starts to forward the listener's connections to the nodes, which are in order of preference.
    ///
    /// # Errors
    /// The listener can't be registered with the runtime.
    pub(super) fn start(listener: StdListener, nodes: Vec<Backend>) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let mut task = JoinSet::new();
        task.spawn(accept(TcpListener::from_std(listener)?, nodes.into()));
        Ok(Self { _task: task })
    }
}

async fn accept(listener: TcpListener, nodes: Arc<[Backend]>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            // A failed connection is closed, which tells its client as much as a killed node would.
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(forward(stream, Arc::clone(&nodes)))),
                Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
            },
        }
    }
}

async fn forward(mut client: TcpStream, nodes: Arc<[Backend]>) -> io::Result<()> {
    let mut node = connect(&nodes).await.ok_or(io::ErrorKind::ConnectionRefused)?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut node).await.map(drop)
}

/// Connects to the first node that is ready. Without one, any running node can still serve the UI and say what is wrong.
async fn connect(nodes: &[Backend]) -> Option<TcpStream> {
    for node in nodes {
        if node.is_ready().await
            && let Ok(stream) = node.connect().await
        {
            return Some(stream);
        }
    }
    for node in nodes {
        if let Ok(stream) = node.connect().await {
            return Some(stream);
        }
    }
    None
}

impl Backend {
    async fn is_ready(&self) -> bool {
        let response = timeout(READINESS_TIMEOUT, self.client.send(requests::readyz())).await;
        matches!(response, Ok(Ok(_)))
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await
    }
}

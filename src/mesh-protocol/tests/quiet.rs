//! A device with only loopback logs no warnings, because it doesn't look for relays, DNS names or routers.
//!
//! This is a separate binary, because it reads the log of its whole process.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

#[expect(unreachable_pub, reason = "the file is shared with the other tests")]
#[path = "it/support/wait.rs"]
mod wait;

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use tracing_subscriber::EnvFilter;
use wait::until;
use zeroize::Zeroizing;

/// Captures log output.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn devices_without_a_network_log_no_warnings() {
    let log = Log::default();
    let writer = log.clone();
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new("warn"))
        .with_ansi(false)
        .with_writer(move || writer.clone())
        .init();
    let config = |name: &str| NodeConfig::new(name, "acme", Zeroizing::new([1; 32]));
    let first = MeshNode::start(config("a")).await.unwrap();
    let mut second = config("b");
    second.peers = vec![first.address()];
    let second = MeshNode::start(second).await.unwrap();
    let fields = serde_json::Map::from_iter([("x".to_owned(), 1.into())]);
    first.write(&Change::Put { key: "docs:1".to_owned(), fields }).unwrap();
    until("sync", async || second.documents().len(), |count| *count == 1).await;
    // Long enough for the background tasks that an endpoint runs at its start.
    tokio::time::sleep(std::time::Duration::from_secs(6)).await;
    second.stop().await;
    first.stop().await;
    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(log.is_empty(), "{log}");
}

//! A wire tap that relays and records all traffic between nodes.

use std::sync::{Arc, Mutex, MutexGuard};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

use crate::support::cluster::Cluster;
use crate::support::ports;

/// The first two bytes in each direction of a TLS connection: a handshake record with major version 3.
const TLS_HANDSHAKE: &[u8] = &[0x16, 3];

/// The recorded bytes for each direction of each connection.
#[derive(Clone, Default)]
pub struct Tap(Arc<Mutex<Vec<Vec<u8>>>>);

impl Tap {
    /// Puts a relay in front of each node of a cluster that hasn't been started yet.
    pub async fn before(cluster: &mut Cluster) -> Self {
        let tap = Self::default();
        let mut addresses = Vec::new();
        for node in &mut cluster.nodes {
            let listener =
                TcpListener::bind(("127.0.0.1", ports::free())).await.expect("a free port");
            let address = listener.local_addr().expect("its address").to_string();
            node.set("PEAT_PEER_ADDRESS", &address);
            addresses.push(address);
            tokio::spawn(tap.clone().forward(listener, node.peer_port));
        }
        cluster.set("PEAT_INITIAL_PEERS", &addresses.join(","));
        tap
    }

    /// Returns the recorded plaintext and TLS traffic.
    pub fn captured(&self) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
        self.texts().iter().cloned().partition(|text| !text.starts_with(TLS_HANDSHAKE))
    }

    async fn forward(self, listener: TcpListener, target: u16) {
        while let Ok((client, _)) = listener.accept().await {
            let tap = self.clone();
            tokio::spawn(async move {
                let Ok(server) = TcpStream::connect(("127.0.0.1", target)).await else { return };
                let client = client.into_split();
                let server = server.into_split();
                tokio::join!(tap.copy(client.0, server.1), tap.copy(server.0, client.1));
            });
        }
    }

    async fn copy(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let number = {
            let mut texts = self.texts();
            texts.push(Vec::new());
            texts.len() - 1
        };
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            self.texts()[number].extend_from_slice(&buffer[..count]);
            if to.write_all(&buffer[..count]).await.is_err() {
                break;
            }
        }
        to.shutdown().await.ok();
    }

    fn texts(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().expect("no panic under the lock")
    }
}

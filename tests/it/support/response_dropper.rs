//! A TCP proxy that drops a connection after the server has stored a write, but before the client
//! receives the acknowledgment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

/// A response-dropping proxy on loopback.
pub struct ResponseDropper {
    state: Arc<DropState>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct DropState {
    is_armed: AtomicBool,
    dropped: AtomicUsize,
}

impl ResponseDropper {
    /// Proxies from one port to another. `storing` is a byte pattern that identifies write requests.
    pub async fn start(port: u16, server: u16, storing: &'static [u8]) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("a free port");
        let state = Arc::<DropState>::default();
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, server, storing, Arc::clone(&shared)));
            }
        });
        Self { state, _task: AbortOnDropHandle::new(task) }
    }

    /// Drops the response to the next write request.
    pub fn arm(&self) {
        self.state.is_armed.store(true, SeqCst);
    }

    /// Returns the number of dropped responses.
    pub fn dropped(&self) -> usize {
        self.state.dropped.load(SeqCst)
    }
}

async fn relay(
    mut client: TcpStream,
    server: u16,
    storing: &[u8],
    state: Arc<DropState>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = vec![0; 1 << 16];
    let mut response = vec![0; 1 << 16];
    let mut should_drop = false;
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let sent @ [_, ..] = &request[..read?] else { return Ok(()) };
                should_drop |= state.is_armed.load(SeqCst)
                    && sent.windows(storing.len()).any(|part| part == storing)
                    && state.is_armed.swap(false, SeqCst);
                server.write_all(sent).await?;
            }
            read = server.read(&mut response) => {
                let chunk @ [_, ..] = &response[..read?] else { return Ok(()) };
                if should_drop {
                    state.dropped.fetch_add(1, SeqCst);
                    return Ok(());
                }
                client.write_all(chunk).await?;
            }
        }
    }
}

//! A TCP proxy that drops a connection after the server has stored a write, but before the client
//! receives the acknowledgment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

/// A response-dropping proxy on loopback.
pub struct ResponseDropper {
    blade: Arc<DropState>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct DropState {
    is_armed: AtomicBool,
    cuts: AtomicUsize,
}

impl ResponseDropper {
    /// Proxies from one port to another. `storing` is a byte pattern that identifies write requests.
    pub async fn start(port: u16, server: u16, storing: &'static [u8]) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("a free port");
        let blade = Arc::<DropState>::default();
        let shared = Arc::clone(&blade);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, server, storing, Arc::clone(&shared)));
            }
        });
        Self { blade, _task: AbortOnDropHandle::new(task) }
    }

    /// Drops the response to the next write request.
    pub fn arm(&self) {
        self.blade.is_armed.store(true, SeqCst);
    }

    /// Returns the number of dropped responses.
    pub fn cuts(&self) -> usize {
        self.blade.cuts.load(SeqCst)
    }
}

async fn relay(
    mut client: TcpStream,
    server: u16,
    storing: &[u8],
    blade: Arc<DropState>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut request, mut answer, mut is_doomed) = (vec![0; 1 << 16], vec![0; 1 << 16], false);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let sent @ [_, ..] = &request[..read?] else { return Ok(()) };
                is_doomed |= blade.is_armed.load(SeqCst)
                    && sent.windows(storing.len()).any(|part| part == storing)
                    && blade.is_armed.swap(false, SeqCst);
                server.write_all(sent).await?;
            }
            read = server.read(&mut answer) => {
                let said @ [_, ..] = &answer[..read?] else { return Ok(()) };
                if is_doomed {
                    blade.cuts.fetch_add(1, SeqCst);
                    return Ok(());
                }
                client.write_all(said).await?;
            }
        }
    }
}

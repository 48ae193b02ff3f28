//! A TCP proxy that limits the rate at which all of its clients can send.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

/// Proxies from a free port to `server`, until the task is dropped. Returns that port.
pub async fn start(server: u16, bytes_per_second: u32) -> (u16, AbortOnDropHandle<()>) {
    let port = super::ports::free();
    let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("a free port");
    let link = Arc::new(Mutex::new(Duration::from_secs(1) / bytes_per_second));
    let task = tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, server, Arc::clone(&link)));
        }
    });
    (port, AbortOnDropHandle::new(task))
}

/// `link` holds the time that a byte takes, and is locked while it is busy.
async fn relay(
    mut client: TcpStream,
    server: u16,
    link: Arc<Mutex<Duration>>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let requests = async {
        let mut buffer = [0; 4096];
        while let length @ 1.. = from_client.read(&mut buffer).await? {
            let byte_time = link.lock().await;
            tokio::time::sleep(*byte_time * length as u32).await;
            drop(byte_time);
            to_server.write_all(&buffer[..length]).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = requests => ended,
        ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
    }
}

//! A minimal WebSocket client (RFC 6455) for load generation: unfragmented binary messages and pings.

use anyhow::{bail, ensure};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Mutex;

/// Maximum size of a received message, in bytes. A larger one fails the connection.
const MESSAGE_BYTES_MAX: u64 = 16 << 20;
/// The first byte of a frame: the FIN bit and the opcode.
const BINARY: u8 = 0x82;
const PING: u8 = 0x89;
const PONG: u8 = 0x8a;
/// The bit in a frame's second byte that marks it as masked.
const MASKED: u8 = 0x80;

/// The receiving half of a connection.
pub(super) struct Receiver(BufReader<OwnedReadHalf>);

/// The sending half of a connection.
pub(super) struct Sender(Mutex<OwnedWriteHalf>);

/// Connects to `host:port`.
///
/// # Errors
/// The server is unreachable, or rejects the upgrade.
pub(super) async fn connect(host: &str) -> anyhow::Result<(Sender, Receiver)> {
    let stream = TcpStream::connect(host).await?;
    stream.set_nodelay(true)?;
    let (read, mut write) = stream.into_split();
    let request = format!(
        "GET / HTTP/1.1\r\nhost: {host}\r\nupgrade: websocket\r\nconnection: upgrade\r\n\
         sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\nsec-websocket-version: 13\r\n\r\n"
    );
    write.write_all(request.as_bytes()).await?;
    let mut read = BufReader::new(read);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && read.read_line(&mut head).await? > 0 {}
    ensure!(head.starts_with("HTTP/1.1 101"), "the WebSocket upgrade was rejected: {head}");
    Ok((Sender(Mutex::new(write)), Receiver(read)))
}

impl Sender {
    /// Sends a binary message. Not cancel-safe.
    ///
    /// # Errors
    /// The connection is closed.
    pub(super) async fn send(&self, payload: &[u8]) -> anyhow::Result<()> {
        self.send_frame(BINARY, payload).await
    }

    async fn send_frame(&self, kind: u8, payload: &[u8]) -> anyhow::Result<()> {
        let mut frame = vec![kind];
        match payload.len() {
            length @ ..126 => frame.push(MASKED | length as u8),
            length @ ..0x1_0000 => {
                frame.push(MASKED | 126);
                frame.extend_from_slice(&(length as u16).to_be_bytes());
            }
            length => {
                frame.push(MASKED | 127);
                frame.extend_from_slice(&(length as u64).to_be_bytes());
            }
        }
        // A mask of zeros leaves the payload unchanged, which saves work on both sides.
        frame.extend_from_slice(&[0; 4]);
        frame.extend_from_slice(payload);
        Ok(self.0.lock().await.write_all(&frame).await?)
    }
}

impl Receiver {
    /// Returns the next binary message, and responds to pings meanwhile. Not cancel-safe.
    ///
    /// # Errors
    /// The connection is closed, or the server sent another type of frame.
    pub(super) async fn receive(&mut self, sender: &Sender) -> anyhow::Result<Vec<u8>> {
        loop {
            let [kind, length] = self.0.read_u16().await?.to_be_bytes();
            let length = match length {
                126 => self.0.read_u16().await?.into(),
                127 => self.0.read_u64().await?,
                length => length.into(),
            };
            ensure!(length <= MESSAGE_BYTES_MAX, "the server sent a message of {length} bytes");
            let mut payload = vec![0; length as usize];
            self.0.read_exact(&mut payload).await?;
            match kind {
                BINARY => return Ok(payload),
                PING => sender.send_frame(PONG, &payload).await?,
                _ => bail!("the server sent a frame of type {kind:#x}"),
            }
        }
    }
}

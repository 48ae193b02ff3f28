//! The single persistent stream on which a device sends its documents to a peer.

use std::time::Duration;

use bytes::Bytes;
use iroh::endpoint::{Connection, RecvStream, SendStream};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// How long the peer may be idle on the stream before the next frame opens a new one.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of bytes per read from the peer's half of the stream. The bytes are discarded.
const CHUNK_BYTES_MAX: usize = 64 << 10;

/// A lazily opened persistent stream. Data that is written after the peer has stopped reading is lost.
#[derive(Debug, Default)]
pub(in crate::node) struct Channel {
    stream: Mutex<Option<Stream>>,
}

#[derive(Debug)]
struct Stream {
    send: SendStream,
    /// Reads the peer's half, and exits when the stream is no longer usable.
    listening: AbortOnDropHandle<()>,
}

impl Channel {
    /// Writes a frame after any earlier frames, and returns whether QUIC accepted every byte. Blocks for as
    /// long as the peer doesn't read.
    pub(super) async fn write(&self, connection: &Connection, frame: [Bytes; 2]) -> bool {
        let mut stream = self.stream.lock().await;
        if stream.as_ref().is_none_or(|stream| stream.listening.is_finished()) {
            *stream =
                connection.open_bi().await.ok().map(|(send, receive)| Stream::new(send, receive));
        }
        let Some(Stream { send, .. }) = stream.as_mut() else { return false };
        for part in frame {
            if send.write_chunk(part).await.is_err() {
                return false;
            }
        }
        true
    }
}

impl Stream {
    fn new(send: SendStream, receive: RecvStream) -> Self {
        Self { send, listening: AbortOnDropHandle::new(tokio::spawn(listen(receive))) }
    }
}

/// Waits until the peer closes its half or is idle for too long.
async fn listen(mut receive: RecvStream) {
    while let Ok(Ok(Some(_))) = timeout(SILENCE_MAX, receive.read_chunk(CHUNK_BYTES_MAX)).await {}
}

//! The one stream on which a device sends its documents to a peer.

use std::time::Duration;

use bytes::Bytes;
use iroh::endpoint::{Connection, RecvStream, SendStream};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// How long a peer may say nothing on the stream; then the next frame begins a new one.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Most bytes read at once from the peer's half of the stream. The bytes are discarded.
const CHUNK_BYTES_MAX: usize = 64 << 10;

/// A stream that stays open, or none yet. What is written after the peer has stopped reading is lost.
#[derive(Debug, Default)]
pub(in crate::node) struct Channel {
    stream: Mutex<Option<Stream>>,
}

#[derive(Debug)]
struct Stream {
    send: SendStream,
    /// Reads what comes back, and ends when the stream is of no more use.
    listening: AbortOnDropHandle<()>,
}

impl Channel {
    /// Writes a frame behind earlier frames, and returns whether QUIC took every byte. Waits for as
    /// long as the peer reads nothing.
    pub(super) async fn write(&self, connection: &Connection, frame: [Bytes; 2]) -> bool {
        let mut stream = self.stream.lock().await;
        if stream.as_ref().is_none_or(|stream| stream.listening.is_finished()) {
            *stream = connection.open_bi().await.ok().map(Stream::new);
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
    fn new((send, receive): (SendStream, RecvStream)) -> Self {
        Self { send, listening: AbortOnDropHandle::new(tokio::spawn(listen(receive))) }
    }
}

/// Waits until the peer ends its half, or is silent for too long.
async fn listen(mut receive: RecvStream) {
    while let Ok(Ok(Some(_))) = timeout(SILENCE_MAX, receive.read_chunk(CHUNK_BYTES_MAX)).await {}
}

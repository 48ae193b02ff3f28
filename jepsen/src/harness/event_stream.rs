//! A client for server-sent events over one HTTP/1.1 connection. It never reconnects by itself.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

/// Timeout for the connection, and then for the response's headers.
const OPEN_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum time that one read blocks.
const READ_TIMEOUT: Duration = Duration::from_millis(100);
/// A connection that is silent for this long is dead, because an idle stream sends a comment at least every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// One message.
#[derive(Debug, PartialEq)]
pub(crate) struct Message {
    pub(crate) event: String,
    pub(crate) id: u64,
    pub(crate) data: Value,
}

/// An open stream.
pub(crate) struct EventStream {
    socket: TcpStream,
    decoder: Decoder,
    received_at: Instant,
}

impl EventStream {
    /// Sends the request, and waits for the response's headers.
    pub(crate) fn open(
        address: SocketAddr,
        token: &str,
        path: &str,
        last_id: Option<u64>,
    ) -> Result<Self> {
        let mut socket = TcpStream::connect_timeout(&address, OPEN_TIMEOUT)?;
        socket.set_read_timeout(Some(READ_TIMEOUT))?;
        let resume = last_id.map(|id| format!("last-event-id: {id}\r\n")).unwrap_or_default();
        let request = format!(
            "GET {path} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n{resume}\r\n"
        );
        socket.write_all(request.as_bytes())?;
        let began = Instant::now();
        let mut stream = Self { socket, decoder: Decoder::default(), received_at: began };
        loop {
            if let Some(head) = take_until(&mut stream.decoder.chunks, b"\r\n\r\n") {
                let head = String::from_utf8_lossy(&head);
                let status = head.lines().next().unwrap_or_default();
                ensure!(status.starts_with("HTTP/1.1 200"), "the response is {status}");
                return Ok(stream);
            }
            ensure!(began.elapsed() < OPEN_TIMEOUT, "timed out waiting for the response");
            stream.read()?;
        }
    }

    /// Returns the next message, or `None` if there is none yet. Fails if the connection is closed or dead.
    pub(crate) fn poll(&mut self) -> Result<Option<Message>> {
        if let Some(message) = self.decoder.message()? {
            return Ok(Some(message));
        }
        self.read()?;
        self.decoder.message()
    }

    fn read(&mut self) -> Result<()> {
        let mut buffer = [0; 16 << 10];
        match self.socket.read(&mut buffer) {
            Ok(0) => bail!("the node closed the connection"),
            Ok(count) => {
                self.decoder.chunks.extend_from_slice(&buffer[..count]);
                self.received_at = Instant::now();
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                ensure!(self.received_at.elapsed() < SILENCE_MAX, "the connection is silent");
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// Turns a chunked body into messages.
#[derive(Default)]
struct Decoder {
    /// Received bytes, with the chunks' framing.
    chunks: Vec<u8>,
    /// The content of the complete chunks.
    body: Vec<u8>,
}

impl Decoder {
    fn message(&mut self) -> Result<Option<Message>> {
        loop {
            if let Some(block) = take_until(&mut self.body, b"\n\n") {
                let block = String::from_utf8(block)?;
                let field = |name| block.lines().find_map(|line| line.strip_prefix(name));
                // A block without an event is a keep-alive comment.
                let Some(event) = field("event: ") else { continue };
                return Ok(Some(Message {
                    event: event.to_owned(),
                    id: field("id: ").context("a message has no ID")?.parse()?,
                    data: serde_json::from_str(field("data: ").unwrap_or_default())?,
                }));
            }
            let Some(line_end) = find(&self.chunks, b"\r\n") else { return Ok(None) };
            let size = usize::from_str_radix(str::from_utf8(&self.chunks[..line_end])?, 16)?;
            ensure!(size > 0, "the node closed the stream");
            let begin = line_end + 2;
            let end = begin + size;
            if self.chunks.len() < end + 2 {
                return Ok(None);
            }
            self.body.extend_from_slice(&self.chunks[begin..end]);
            self.chunks.drain(..end + 2);
        }
    }
}

fn find(bytes: &[u8], delimiter: &[u8]) -> Option<usize> {
    bytes.windows(delimiter.len()).position(|window| window == delimiter)
}

/// Removes and returns everything up to and including the delimiter.
fn take_until(bytes: &mut Vec<u8>, delimiter: &[u8]) -> Option<Vec<u8>> {
    let end = find(bytes, delimiter)? + delimiter.len();
    Some(bytes.drain(..end).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_the_same_wherever_chunks_and_reads_end() {
        let body =
            "event: a\nid: 1\ndata: 10\n\n:\n\nevent: b\nid: 2\ndata: 20\n\nevent: torn\nid: 3";
        let message = |event: &str, id: u64| Message {
            event: event.to_owned(),
            id,
            data: Value::from(id * 10),
        };
        for chunk_bytes in 1..=body.len() {
            let frame = |chunk: &[u8]| {
                [format!("{:X}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat()
            };
            let mut decoder = Decoder::default();
            let mut messages = Vec::new();
            for byte in body.as_bytes().chunks(chunk_bytes).flat_map(frame) {
                decoder.chunks.push(byte);
                messages.extend(std::iter::from_fn(|| decoder.message().unwrap()));
            }
            assert_eq!(messages, [message("a", 1), message("b", 2)]);
        }
    }
}

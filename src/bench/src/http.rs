//! A keep-alive HTTP/1.1 client for load generation: one connection, one request at a time.
//!
//! A general-purpose client uses more CPU time per request than the server under test. On a machine that
//! runs both, the benchmark would measure the client.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Maximum size of the response headers, in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Maximum size of a response body, in bytes.
const BODY_BYTES_MAX: usize = 4 << 20;

/// A keep-alive connection with its reusable buffers.
pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    host: String,
    line: String,
    body: Vec<u8>,
}

impl Connection {
    /// Connects to `host:port`.
    pub(super) async fn open(host: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(host).await?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream: BufReader::new(stream),
            host: host.to_owned(),
            line: String::new(),
            body: Vec::new(),
        })
    }

    /// Sends a request and returns the response's status. The body is in [`Connection::body`].
    pub(super) async fn send(&mut self, method: &str, path: &str, body: &str) -> io::Result<u16> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            self.host,
            body.len()
        );
        self.stream.get_mut().write_all(request.as_bytes()).await?;
        self.line().await?;
        let status = self.line.split(' ').nth(1).and_then(|code| code.parse().ok());
        let status = status.ok_or_else(|| malformed("the response has no status"))?;
        let mut length = 0usize;
        let mut head = 0usize;
        loop {
            self.line().await?;
            head += self.line.len();
            if head > HEAD_BYTES_MAX {
                return Err(malformed("the response headers are too large"));
            }
            let line = self.line.trim_end();
            if line.is_empty() {
                break;
            }
            if let Some((name, value)) = line.split_once(':')
                && name.eq_ignore_ascii_case("content-length")
            {
                length = value.trim().parse().map_err(|_| malformed("content-length"))?;
            }
        }
        if length > BODY_BYTES_MAX {
            return Err(malformed("the response body is too large"));
        }
        self.body.resize(length, 0);
        self.stream.read_exact(&mut self.body).await?;
        Ok(status)
    }

    /// Returns the body of the last response.
    pub(super) fn body(&self) -> &[u8] {
        &self.body
    }

    async fn line(&mut self) -> io::Result<()> {
        self.line.clear();
        match self.stream.read_line(&mut self.line).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

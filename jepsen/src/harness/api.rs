//! An HTTP API client that distinguishes three outcomes: succeeded, failed, and unknown.
//!
//! Each client has one blocking connection, implemented here: a library that retries, pools or races
//! connections on its own would produce histories that never happened.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use serde_json::Value;

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);
/// Maximum size of a response body.
const BODY_BYTES_MAX: usize = 64 << 20;

/// A complete HTTP response from a gateway node.
#[derive(Clone, Debug, Default)]
pub struct Response {
    /// The response's HTTP status code.
    pub status: u16,
    /// Headers, with lowercase names.
    headers: Vec<(String, String)>,
    /// The whole body, not yet parsed.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the body as JSON, or `null` if it isn't valid JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    /// Returns a header's value.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Returns the log index that the response reflects.
    #[must_use]
    pub fn log(&self) -> Option<u64> {
        self.header("x-peat-index")?.parse().ok()
    }

    /// Returns the status and the error code, if any, as a short string.
    #[must_use]
    pub fn summary(&self) -> String {
        let code = self.json()["code"].as_str().unwrap_or_default().to_owned();
        format!("{} {code}", self.status).trim_end().to_owned()
    }

    /// Whether the outcome is unknown, as when a request times out after it was proposed.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        matches!(self.status, 500 | 504)
    }
}

/// Why no response was received.
#[derive(Clone, Debug)]
pub enum TransportError {
    /// Nothing was sent.
    NotSent(String),
    /// The request was sent, and may have been applied.
    Lost(String),
}

impl std::fmt::Display for TransportError {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotSent(reason) => write!(formatter, "not sent: {reason}"),
            Self::Lost(reason) => write!(formatter, "no response: {reason}"),
        }
    }
}

/// A client with one connection to one node.
pub struct Client {
    address: SocketAddr,
    token: String,
    timeout: Duration,
    connection: Option<BufReader<TcpStream>>,
}

/// An HTTP request to a gateway node.
pub struct Request<'r> {
    /// The HTTP method, such as `GET`.
    pub method: &'r str,
    /// Path and query.
    pub path: &'r str,
    /// Headers in addition to those that the client always sends.
    pub headers: &'r [(&'r str, String)],
    /// A JSON body.
    pub body: Option<&'r Value>,
}

impl Client {
    /// Returns a client for one node, with `timeout` as its request timeout. An empty token makes the client
    /// anonymous.
    #[must_use]
    pub fn new(address: SocketAddr, token: &str, timeout: Duration) -> Self {
        Self { address, token: token.to_owned(), timeout, connection: None }
    }

    /// Switches to another node.
    pub fn switch_to(&mut self, address: SocketAddr) {
        if self.address != address {
            self.address = address;
            self.connection = None;
        }
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// No response arrives before the timeout.
    pub fn get(&mut self, path: &str) -> Result<Response, TransportError> {
        self.send(&Request { method: "GET", path, headers: &[], body: None })
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// No response arrives before the timeout.
    pub fn send(&mut self, request: &Request<'_>) -> Result<Response, TransportError> {
        let until = Instant::now() + self.timeout;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect()?,
        };
        let lost = |error: std::io::Error| TransportError::Lost(error.to_string());
        let body = request.body.map(Value::to_string).unwrap_or_default();
        let mut head = format!(
            "{} {} HTTP/1.1\r\nhost: {}\r\ncontent-length: {}\r\n",
            request.method,
            request.path,
            self.address,
            body.len()
        );
        if !self.token.is_empty() {
            head.push_str(&format!("authorization: Bearer {}\r\n", self.token));
        }
        if request.body.is_some() {
            head.push_str("content-type: application/json\r\n");
        }
        for (name, value) in request.headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        let bytes = format!("{head}\r\n{body}");
        connection.get_mut().write_all(bytes.as_bytes()).map_err(lost)?;
        let response = receive(&mut connection, until).map_err(lost)?;
        if response.header("connection") != Some("close") {
            self.connection = Some(connection);
        }
        Ok(response)
    }

    fn connect(&self) -> Result<BufReader<TcpStream>, TransportError> {
        let failed = |error: std::io::Error| TransportError::NotSent(error.to_string());
        let timeout = CONNECT_TIMEOUT.min(self.timeout);
        let stream = TcpStream::connect_timeout(&self.address, timeout).map_err(failed)?;
        stream.set_nodelay(true).map_err(failed)?;
        stream.set_write_timeout(Some(self.timeout)).map_err(failed)?;
        Ok(BufReader::new(stream))
    }
}

fn receive(connection: &mut BufReader<TcpStream>, until: Instant) -> std::io::Result<Response> {
    let mut response = Response::default();
    let status = line(connection, until)?;
    response.status =
        status.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or_else(|| {
            std::io::Error::other(if status.is_empty() { "closed".to_owned() } else { status })
        })?;
    loop {
        let line = line(connection, until)?;
        if line.is_empty() {
            break;
        }
        if let Some((name, value)) = line.split_once(':') {
            response.headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
    }
    if response.header("transfer-encoding") == Some("chunked") {
        loop {
            let size = line(connection, until)?;
            let size = usize::from_str_radix(size.trim(), 16).map_err(std::io::Error::other)?;
            part(connection, size, until, &mut response.body)?;
            line(connection, until)?;
            if size == 0 {
                return Ok(response);
            }
        }
    }
    let length = response.header("content-length").and_then(|text| text.parse().ok()).unwrap_or(0);
    part(connection, length, until, &mut response.body)?;
    Ok(response)
}

/// Sets the read timeout to the time remaining. The deadline covers the whole response, so that a slow link
/// can't extend it byte by byte.
fn wait(connection: &BufReader<TcpStream>, until: Instant) -> std::io::Result<()> {
    let left = until.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Err(std::io::ErrorKind::TimedOut.into());
    }
    connection.get_ref().set_read_timeout(Some(left))
}

fn line(connection: &mut BufReader<TcpStream>, until: Instant) -> std::io::Result<String> {
    wait(connection, until)?;
    let mut line = String::new();
    connection.read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}

fn part(
    connection: &mut BufReader<TcpStream>,
    length: usize,
    until: Instant,
    body: &mut Vec<u8>,
) -> std::io::Result<()> {
    if length > BODY_BYTES_MAX {
        return Err(std::io::Error::other("the response is too large"));
    }
    let begin = body.len();
    body.resize(begin + length, 0);
    let mut at = begin;
    while at < body.len() {
        wait(connection, until)?;
        match connection.read(&mut body[at..])? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            count => at += count,
        }
    }
    Ok(())
}

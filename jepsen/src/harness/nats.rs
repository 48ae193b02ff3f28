//! A real `nats-server`, and the subset of its protocol needed to read a stream back.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::network::{self, Network};
use super::recorder::Recorder;
use super::retry::until;
use super::webhook::delivery;
use super::{command, isolation};
use crate::history::{Delivery, Payload};

const PORT: u16 = 4222;
/// Timeout for the server to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of message requests that are pipelined before their responses are read.
const PIPELINE_DEPTH: u64 = 200;

/// A running server.
pub struct Nats {
    address: SocketAddr,
    network: Network,
    child: Child,
}

impl Nats {
    /// Starts the server in the sinks' network namespace.
    ///
    /// # Errors
    /// The server isn't installed, or doesn't respond.
    pub fn start(network: &Network, log: &Path) -> Result<Self> {
        if !command::exists("nats-server") {
            bail!("nats-server is not installed (Debian: nats-server)");
        }
        let through = network.enter(network.sinks());
        let address = SocketAddr::new(network::address(network.sinks()), PORT);
        let store = Path::new(isolation::MOUNT_ROOT).join("nats");
        let log = std::fs::File::create(log)?;
        let child = Command::new(&through[0])
            .args(&through[1..])
            .args(["nats-server", "-js", "-a", &address.ip().to_string(), "-p", "4222", "-sd"])
            .arg(store)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("start nats-server")?;
        let nats = Self { address, network: network.clone(), child };
        until(START_TIMEOUT, Duration::from_millis(50), || nats.connect())?;
        Ok(nats)
    }

    /// Returns the URL that sinks deliver to.
    #[must_use]
    pub fn url(&self) -> String {
        format!("nats://{}", self.address)
    }

    fn connect(&self) -> Result<Connection> {
        let stream = self.network.within(self.network.sinks(), || {
            TcpStream::connect_timeout(&self.address, Duration::from_secs(1))
        })??;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let mut connection = Connection { stream: BufReader::new(stream) };
        connection.line()?;
        connection.write("CONNECT {\"verbose\":false}\r\nSUB answers.> 1\r\nPING\r\n")?;
        while connection.line()? != "PONG" {}
        Ok(connection)
    }

    /// Records every message of every stream, in order.
    ///
    /// # Errors
    /// The server doesn't respond, or its response is invalid.
    pub fn collect(&self, sink: &str, recorder: &Recorder) -> Result<usize> {
        let mut connection = self.connect()?;
        let names = connection.request("$JS.API.STREAM.NAMES", &json!({}))?;
        let mut count = 0;
        for name in names["streams"].as_array().into_iter().flatten() {
            let name = name.as_str().unwrap_or_default();
            let info = connection.request(&format!("$JS.API.STREAM.INFO.{name}"), &json!({}))?;
            let number = |field: &str| info["state"][field].as_u64().unwrap_or_default();
            let mut next = number("first_seq").max(1);
            let last = number("last_seq");
            while next <= last {
                let end = (next + PIPELINE_DEPTH).min(last + 1);
                for sequence in next..end {
                    let subject = format!("$JS.API.STREAM.MSG.GET.{name}");
                    connection.publish(&subject, &json!({ "seq": sequence }))?;
                }
                for _ in next..end {
                    let response = connection.response()?;
                    let Some(data) = response["message"]["data"].as_str() else { continue };
                    let seen = delivery(&STANDARD.decode(data)?)?;
                    let sink = sink.to_owned();
                    let seen = Delivery { sink, acknowledged: true, ..seen };
                    recorder.record_observation("nats", Payload::Delivery(seen));
                    count += 1;
                }
                next = end;
            }
        }
        Ok(count)
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

struct Connection {
    stream: BufReader<TcpStream>,
}

impl Connection {
    fn write(&mut self, text: &str) -> Result<()> {
        Ok(self.stream.get_mut().write_all(text.as_bytes())?)
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            bail!("nats-server closed the connection");
        }
        Ok(line.trim_end().to_owned())
    }

    fn publish(&mut self, subject: &str, body: &Value) -> Result<()> {
        let body = body.to_string();
        self.write(&format!("PUB {subject} answers.1 {}\r\n{body}\r\n", body.len()))
    }

    fn request(&mut self, subject: &str, body: &Value) -> Result<Value> {
        self.publish(subject, body)?;
        self.response()
    }

    /// Reads the next message: `MSG <subject> <id> <bytes>`.
    fn response(&mut self) -> Result<Value> {
        loop {
            let line = self.line()?;
            if line == "PING" {
                self.write("PONG\r\n")?;
            }
            let Some(rest) = line.strip_prefix("MSG ") else { continue };
            let length: usize = rest.rsplit(' ').next().context("a length")?.parse()?;
            let mut body = vec![0; length + 2];
            self.stream.read_exact(&mut body)?;
            return serde_json::from_slice(&body[..length])
                .context("parse a response from nats-server");
        }
    }
}

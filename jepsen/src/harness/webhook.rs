//! A webhook receiver that can simulate the failure modes of real receivers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::network::{self, Network};
use super::recorder::Recorder;
use crate::history::{Delivery, Images, Payload};
use crate::random::Random;

/// The receiver's port.
const PORT: u16 = 8090;

/// How the receiver behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behavior {
    /// Stores and acknowledges every event.
    #[default]
    Well,
    /// Closes every connection.
    Out,
    /// Delays each response by this many milliseconds.
    Slow(u64),
    /// Rejects every second request with this status, without storing the event.
    Refuses(u16),
    /// Stores every third event, then closes the connection in the middle of the response.
    Resets,
    /// Stores every third event without acknowledging it.
    ForgetsToAnswer,
    /// Acknowledges every third event twice; the second response matches no request.
    AnswersTwice,
}

/// A running receiver. Cheap to clone.
#[derive(Clone)]
pub struct Receiver {
    behavior: Arc<Mutex<Behavior>>,
    requests: Arc<AtomicU64>,
    /// Deliveries that were acknowledged.
    pub accepted: Arc<AtomicUsize>,
    network: Network,
    recorder: Recorder,
}

impl Receiver {
    /// Starts the receiver in the sinks' network namespace.
    ///
    /// # Errors
    /// The receiver's port can't be bound.
    pub fn start(network: &Network, recorder: &Recorder) -> Result<Self> {
        let receiver = Self {
            behavior: Arc::default(),
            requests: Arc::default(),
            accepted: Arc::default(),
            network: network.clone(),
            recorder: recorder.clone(),
        };
        let address = SocketAddr::new(network::address(network.sinks()), PORT);
        let listener = network.within(network.sinks(), || TcpListener::bind(address))?;
        let listener = listener.context("listen for webhooks")?;
        let server = receiver.clone();
        network.spawn(network.sinks(), "webhook", move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                // One thread per connection is enough, because gateways open only a few.
                std::thread::spawn(move || server.serve(stream));
            }
        })?;
        Ok(receiver)
    }

    /// Returns the URL that sinks deliver to.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}:{PORT}/events", network::address(self.network.sinks()))
    }

    /// Sets how the receiver treats requests from now on.
    pub fn set_behavior(&self, behavior: Behavior) {
        *self.behavior.lock().unwrap_or_else(PoisonError::into_inner) = behavior;
    }

    /// Picks a random way for the receiver to misbehave.
    #[must_use]
    pub fn random_misbehavior(random: &mut Random) -> Behavior {
        match random.below(7) {
            0 => Behavior::Out,
            1 => Behavior::Slow(random.between(50, 1_000)),
            2 => Behavior::Refuses(429),
            3 => Behavior::Refuses(503),
            4 => Behavior::Resets,
            5 => Behavior::AnswersTwice,
            _ => Behavior::ForgetsToAnswer,
        }
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let peer = stream.peer_addr().ok()?.ip();
        stream.set_nodelay(true).ok()?;
        let mut stream = BufReader::new(stream);
        loop {
            let (headers, body) = request(&mut stream)?;
            let behavior = *self.behavior.lock().unwrap_or_else(PoisonError::into_inner);
            let number = self.requests.fetch_add(1, Ordering::Relaxed);
            let (stored, acknowledge) = match behavior {
                Behavior::Out => return None,
                Behavior::Refuses(status) if number.is_multiple_of(2) => {
                    let head = format!("HTTP/1.1 {status} No\r\nretry-after: 1\r\n");
                    write(&mut stream, &format!("{head}content-length: 0\r\n\r\n"))?;
                    continue;
                }
                Behavior::Resets | Behavior::ForgetsToAnswer if number.is_multiple_of(3) => {
                    (true, false)
                }
                Behavior::Slow(milliseconds) => {
                    std::thread::sleep(Duration::from_millis(milliseconds));
                    (true, true)
                }
                _ => (true, true),
            };
            if stored {
                self.store(&headers, &body, peer, acknowledge);
            }
            if acknowledge {
                let twice = behavior == Behavior::AnswersTwice && number.is_multiple_of(3);
                let response = "HTTP/1.1 204 No Content\r\n\r\n";
                write(&mut stream, &response.repeat(1 + usize::from(twice)))?;
                self.accepted.fetch_add(1, Ordering::Relaxed);
            } else if behavior == Behavior::Resets {
                write(&mut stream, "HTTP/1.1 200 OK\r\ncontent-le")?;
                return None;
            } else {
                // Long enough for the sender to miss the response, short enough for the run to continue.
                std::thread::sleep(Duration::from_secs(1));
                return None;
            }
        }
    }

    /// Records a delivery before it is acknowledged, because the cursor may advance immediately afterward.
    fn store(&self, headers: &[(String, String)], body: &[u8], peer: IpAddr, acknowledge: bool) {
        let header = |name: &str| {
            headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
        };
        let from = (0..self.network.nodes()).find(|host| network::address(*host) == peer);
        let seen = delivery(body).unwrap_or_default();
        let seen = Delivery {
            sink: "webhook".to_owned(),
            epoch: header("x-peat-epoch").and_then(|epoch| epoch.parse().ok()),
            from: from.map(|host| self.network.name(host).to_owned()).unwrap_or_default(),
            acknowledged: acknowledge,
            live: true,
            ..seen
        };
        self.recorder.record_observation("webhook", Payload::Delivery(seen));
    }
}

fn write(stream: &mut BufReader<TcpStream>, text: &str) -> Option<()> {
    stream.get_mut().write_all(text.as_bytes()).ok()
}

type Headers = Vec<(String, String)>;

fn request(stream: &mut BufReader<TcpStream>) -> Option<(Headers, Vec<u8>)> {
    let mut first = String::new();
    if stream.read_line(&mut first).ok()? == 0 {
        return None;
    }
    let mut headers = Vec::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).ok()?;
        let Some((name, value)) = line.trim_end().split_once(':') else { break };
        headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
    }
    let length = headers.iter().find(|(name, _)| name == "content-length");
    let mut body = vec![0; length.and_then(|(_, text)| text.parse().ok()).unwrap_or(0)];
    stream.read_exact(&mut body).ok()?;
    Some((headers, body))
}

/// Returns a short hash of a document's content.
#[must_use]
pub fn content_hash(content: &Value) -> String {
    // Postgres reorders the keys of an object.
    let mut sorted = content.clone();
    sorted.sort_all_objects();
    hex::encode(&Sha256::digest(sorted.to_string())[..12])
}

/// Parses an event as it is delivered to sinks.
///
/// # Errors
/// The body isn't JSON with the required fields.
pub fn delivery(body: &[u8]) -> Result<Delivery> {
    let event: Value = serde_json::from_slice(body).context("read an event")?;
    let text = |field: &str| event[field].as_str().map(str::to_owned).context(field.to_owned());
    let number = |field: &str| event[field].as_u64().context(field.to_owned());
    let image = |field: &str| (!event[field].is_null()).then(|| content_hash(&event[field]));
    let images = text("op").ok().map(|op| Images { op, before: image("before"), is_row: false });
    let content = match images {
        Some(_) => image("after"),
        None => image("patches").filter(|_| event["kind"] == "snapshot"),
    };
    Ok(Delivery {
        event: text("event_id")?,
        document: text("document_id")?,
        kind: text("kind")?,
        change: text("change_hash")?,
        sequence: number("sequence")?,
        document_sequence: number("document_sequence")?,
        body: hex::encode(&Sha256::digest(body)[..12]),
        content,
        images,
        ..Delivery::default()
    })
}

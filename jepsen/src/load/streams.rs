//! Clients that follow `/watch` and an organization's journal, and resume with the last ID that they received.
//!
//! Each stream has two clients. The steady one keeps a connection for as long as it works, so a stream that stalls is
//! noticed. The roaming one reconnects about every second to a random node, which may be lagging or partitioned.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::WorkerGroup;
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::event_stream::{EventStream, Message};
use crate::harness::recorder::Recorder;
use crate::harness::retry::until;
use crate::history::{Extension, JournalMessage, PathSeen, Payload, WatchMessage};
use crate::random::Random;
use crate::settings::Settings;

/// Maximum time for which a roaming client keeps a connection.
const CONNECTION_MS_MAX: u64 = 1_500;
/// Maximum pause before a client reconnects.
const PAUSE_MS_MAX: u64 = 300;
/// A roaming client occasionally stays away for this long, so that the journal can be trimmed past its position.
const ABSENCE: Duration = Duration::from_secs(3);
const ABSENCE_PERCENT: u64 = 5;
/// Timeout for all clients to catch up at the end.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
enum Stream {
    Watch,
    Journal,
}

/// How far a client has come.
struct Progress {
    name: String,
    stream: Stream,
    last_id: Option<u64>,
    last_error: Option<String>,
}

/// The running workload.
pub(crate) struct Streams {
    clients: Vec<Arc<Mutex<Progress>>>,
}

impl Streams {
    /// Adds the clients to `watchers`. They stop roaming when `writers` is stopped.
    pub(crate) fn start(
        writers: &WorkerGroup,
        watchers: &mut WorkerGroup,
        cluster: &Arc<Cluster>,
        org: &str,
        settings: &Settings,
        recorder: &Recorder,
    ) -> Result<Self> {
        let mut streams = vec![("journal", Stream::Journal)];
        // If a node of the previous release is behind the client's ID, it repeats changes without a reset.
        if settings.previous.is_none() {
            streams.push(("watch", Stream::Watch));
        }
        let mut random = Random::seeded(settings.seed);
        let mut clients = Vec::new();
        for (prefix, stream) in streams {
            for is_roaming in [false, true] {
                let name = format!("{prefix}-{}", if is_roaming { "roaming" } else { "steady" });
                let progress =
                    Progress { name: name.clone(), stream, last_id: None, last_error: None };
                let progress = Arc::new(Mutex::new(progress));
                clients.push(Arc::clone(&progress));
                let mut follower = Follower {
                    name: name.clone(),
                    stream,
                    org: org.to_owned(),
                    cluster: Arc::clone(cluster),
                    recorder: recorder.clone(),
                    random: Random::seeded(random.number()),
                    is_roaming: if is_roaming {
                        Arc::clone(&writers.running)
                    } else {
                        Arc::default()
                    },
                    progress,
                    connection: None,
                };
                watchers.add(&name, move || follower.step())?;
            }
        }
        Ok(Self { clients })
    }

    /// Waits until every client has reached the cluster's log index, or the head of the journal that a sink's cursor
    /// reports.
    pub(crate) fn finish(&self, cluster: &Cluster, cursor_path: &str) -> Result<()> {
        let response = cluster.request("GET", cursor_path, None, TIMEOUT)?;
        let index = response.log().context("the response has no log index")?;
        let head = response.json()["head"].as_u64().context("the cursor has no head")?;
        until(TIMEOUT, PAUSE, || {
            for client in &self.clients {
                let progress = client.lock().unwrap_or_else(PoisonError::into_inner);
                let end = match progress.stream {
                    Stream::Watch => index,
                    Stream::Journal => head,
                };
                let reached = progress.last_id.unwrap_or_default();
                ensure!(
                    reached >= end,
                    "{} has reached ID {reached} of {end}; its last error: {}",
                    progress.name,
                    progress.last_error.as_deref().unwrap_or("none")
                );
            }
            Ok(())
        })
    }
}

struct Connection {
    messages: EventStream,
    node: String,
    /// When a roaming client leaves.
    leave_at: Instant,
}

/// A client that follows one stream, and records every message.
struct Follower {
    name: String,
    stream: Stream,
    org: String,
    cluster: Arc<Cluster>,
    recorder: Recorder,
    random: Random,
    is_roaming: Arc<AtomicBool>,
    progress: Arc<Mutex<Progress>>,
    connection: Option<Connection>,
}

impl Follower {
    /// Connects if necessary, and handles at most one message.
    fn step(&mut self) {
        if let Err(error) = self.try_step() {
            let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
            progress.last_error = Some(format!("{error:#}"));
        }
        if self.connection.is_none() {
            std::thread::sleep(Duration::from_millis(self.random.below(PAUSE_MS_MAX)));
        }
    }

    fn try_step(&mut self) -> Result<()> {
        let last_id = self.progress.lock().unwrap_or_else(PoisonError::into_inner).last_id;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect(last_id)?,
        };
        if let Some(message) = connection.messages.poll()? {
            let seen = match self.stream {
                Stream::Watch => Extension::Watch(watch(&message, &connection.node, last_id)?),
                Stream::Journal => Extension::Journal(journal(&message)?),
            };
            self.record(seen);
            self.progress.lock().unwrap_or_else(PoisonError::into_inner).last_id = Some(message.id);
        }
        // Leaving discards the buffered messages, so the client also resumes in the middle of a batch.
        let leaves =
            self.is_roaming.load(Ordering::Relaxed) && connection.leave_at < Instant::now();
        self.connection = (!leaves).then_some(connection);
        if leaves && self.random.percent(ABSENCE_PERCENT) {
            std::thread::sleep(ABSENCE);
        }
        Ok(())
    }

    fn connect(&mut self, last_id: Option<u64>) -> Result<Connection> {
        let host = usize::try_from(self.random.below(self.cluster.node_count() as u64))?;
        let path = match self.stream {
            Stream::Watch => "/watch?topics=changed,flow".to_owned(),
            Stream::Journal => {
                // With a stale read, a node without a quorum accepts the connection too.
                let stale = if self.random.percent(50) { "&consistency=stale" } else { "" };
                // Like a browser, the client keeps its first URL, over which the header takes precedence.
                format!("/orgs/{}/journal/stream?after=0{stale}", self.org)
            }
        };
        let messages = EventStream::open(Cluster::address(host), ADMIN_TOKEN, &path, last_id)?;
        let node = self.cluster.network.name(host).to_owned();
        if let Stream::Journal = self.stream {
            let after = last_id.unwrap_or_default();
            self.record(Extension::Journal(JournalMessage::Connected {
                node: node.clone(),
                after,
            }));
        }
        let stay = Duration::from_millis(self.random.below(CONNECTION_MS_MAX));
        Ok(Connection { messages, node, leave_at: Instant::now() + stay })
    }

    fn record(&self, seen: Extension) {
        self.recorder.record_observation(&self.name, Payload::Extension(seen));
    }
}

fn watch(message: &Message, node: &str, last_id: Option<u64>) -> Result<WatchMessage> {
    let id = message.id;
    Ok(match message.event.as_str() {
        "hello" => WatchMessage::Hello { id, node: node.to_owned(), after: last_id },
        "changed" => {
            let entries = message.data.as_array().context("`changed` has no list")?;
            WatchMessage::Changed { id, paths: entries.iter().filter_map(path_seen).collect() }
        }
        "reset" => WatchMessage::Reset { id },
        _ => WatchMessage::Bookmark { id },
    })
}

/// Returns `None` for an entry that only names a path, such as that of a list.
fn path_seen(entry: &Value) -> Option<PathSeen> {
    let path = entry["path"].as_str()?.to_owned();
    let revision = entry["revision"].as_u64();
    (revision.is_some() || entry["deleted"] == true).then_some(PathSeen { path, revision })
}

fn journal(message: &Message) -> Result<JournalMessage> {
    let id = message.id;
    let missing = |field: &str| format!("message {id} has no {field}");
    let number = |field: &str| message.data[field].as_u64().with_context(|| missing(field));
    let text = |field: &str| message.data[field].as_str().with_context(|| missing(field));
    if message.event == "trimmed" {
        return Ok(JournalMessage::Trimmed { id, through: number("through")? });
    }
    Ok(JournalMessage::Event {
        id,
        sequence: number("sequence")?,
        event: text("event_id")?.to_owned(),
        change: text("change_hash")?.to_owned(),
    })
}

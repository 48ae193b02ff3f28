//! Generates journal load from within the leader, in the same way as the mesh observer.
//!
//! The observer runs in the leader's process, so this load does too: `bench-journal-node` is `serve` with
//! [`drive`] as an additional leader task. As in the observer's pipeline, each producer is an organization with
//! one command in flight. A command contains all of the producer's in-flight changes, grouped into sync
//! messages of 50 changes to one document.
//!
//! ```text
//!   bench ── order.json ──► directory ──► leader ── AppendChanges ──► Raft
//!         ◄─ result.json ──
//! ```

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peat_gateway_cluster::ProposeError;
use peat_gateway_crypto::random;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{
    AppendChanges, DocumentBatch, EventBody, NewEvent, RowForm, SequencedEvent,
};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::{Command, Outcome};
use serde::{Deserialize, Serialize};

use super::changes::Changes;
use super::names::{FORMATION, producer};

/// Size of each change, in bytes.
pub const CHANGE_BYTES: usize = 512;
/// Number of changes per sync message, all to the same document.
const MESSAGE_CHANGES: usize = 50;
/// Number of documents per producer.
const DOCUMENTS: usize = 100;
/// Warm-up time before measurement starts.
const WARM_UP: Duration = Duration::from_millis(500);
/// The file that contains the latest load request.
const REQUEST_FILE: &str = "order.json";
/// Interval for polling the load request file.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A request for the leader to generate load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoadRequest {
    /// Identifies the request, so that it runs only once.
    pub number: u64,
    /// Number of producer organizations, named `producer-0` and so on.
    pub producers: usize,
    /// Number of changes that each producer has in flight.
    pub in_flight: usize,
    /// How long the leader appends, in ms.
    pub duration_ms: u64,
    /// If set, appends real changes for sinks instead of the synthetic load described above.
    pub changes: Option<Changes>,
}

/// The measurements from a completed load request.
#[derive(Debug, Serialize, Deserialize)]
pub struct LoadResult {
    /// The number of the request.
    pub number: u64,
    /// Latency of each change in µs, in the order in which they were appended.
    pub latencies_us: Vec<u32>,
    /// Duration of the measurement.
    pub seconds: f64,
    /// Why the load stopped early.
    pub failure: Option<String>,
}

impl LoadRequest {
    /// Writes the request to the directory that the nodes watch.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn submit(&self, directory: &Path) -> std::io::Result<()> {
        put(&directory.join(REQUEST_FILE), self)
    }

    /// Returns the file to which the leader writes its [`LoadResult`], as JSON.
    pub fn result_file(&self, directory: &Path) -> PathBuf {
        directory.join(format!("result-{}.json", self.number))
    }
}

/// Writes a file atomically.
fn put(path: &Path, value: &impl Serialize) -> std::io::Result<()> {
    let beside = path.with_extension("new");
    std::fs::write(&beside, serde_json::to_vec(value)?)?;
    std::fs::rename(beside, path)
}

/// Runs load requests while this node is the leader.
pub(crate) async fn drive(work: LeaderWork, directory: PathBuf) {
    while !work.shutdown.is_cancelled() {
        let order = std::fs::read(directory.join(REQUEST_FILE)).ok();
        let order: Option<LoadRequest> = order.and_then(|text| serde_json::from_slice(&text).ok());
        if let Some(order) = order
            && !order.result_file(&directory).exists()
        {
            match execute(&work, &order).await {
                Ok(done) => {
                    if let Err(error) = put(&order.result_file(&directory), &done) {
                        tracing::error!(%error, "failed to write the load result");
                    }
                }
                // The next leader starts over, as the observer does.
                Err(reason) => tracing::warn!(%reason, "load interrupted; restarting it"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Runs the producers.
///
/// # Errors
/// The outcome of a batch is unknown, or this node is no longer the leader.
async fn execute(work: &LeaderWork, order: &LoadRequest) -> Result<LoadResult, ProposeError> {
    if let Some(changes) = order.changes {
        let failure =
            changes.journal(work, order.number).await.err().map(|error| error.to_string());
        return Ok(LoadResult {
            number: order.number,
            latencies_us: Vec::new(),
            seconds: 0.0,
            failure,
        });
    }
    let start = Instant::now() + WARM_UP;
    let end = start + Duration::from_millis(order.duration_ms);
    let producers: Vec<_> = (0..order.producers)
        .map(|number| {
            let producer = Producer::new(work.clone(), number, order);
            tokio::spawn(producer.run(start, end))
        })
        .collect();
    let mut latencies = Vec::new();
    let mut failure = None;
    let mut broken = None;
    for producer in producers {
        match producer.await {
            Ok(Ok(part)) => latencies.extend(part),
            Ok(Err(ProducerError::Unknown(error))) => broken = Some(error),
            Ok(Err(ProducerError::Rejected(reason))) => failure = Some(reason),
            Err(error) => failure = Some(error.to_string()),
        }
    }
    if let Some(error) = broken {
        return Err(error);
    }
    let latencies_us = latencies
        .iter()
        .map(|latency| u32::try_from(latency.as_micros()).unwrap_or(u32::MAX))
        .collect();
    let seconds = end.duration_since(start).as_secs_f64();
    Ok(LoadResult { number: order.number, latencies_us, seconds, failure })
}

/// Why a producer stopped early.
enum ProducerError {
    /// The leader can't continue the load.
    Unknown(ProposeError),
    /// The state machine rejected a batch, which indicates a bug in this file.
    Rejected(String),
}

/// Generates one organization's changes.
struct Producer {
    work: LeaderWork,
    org: OrgId,
    order: LoadRequest,
    /// The newest change of each document.
    heads: Vec<Option<Hash32>>,
    made: u64,
    /// Incompressible filler for each change.
    noise: Vec<u8>,
}

impl Producer {
    fn new(work: LeaderWork, number: usize, order: &LoadRequest) -> Self {
        let mut noise = vec![0; CHANGE_BYTES];
        // Without randomness, a second run would produce the same changes, which the journal already has.
        random::fill(&mut noise).expect("the kernel RNG is available once programs run");
        let heads = vec![None; DOCUMENTS];
        Self { work, org: producer(number), order: order.clone(), heads, made: 0, noise }
    }

    /// Appends until `end`, and returns the latency of each change sent since `start`.
    async fn run(mut self, start: Instant, end: Instant) -> Result<Vec<Duration>, ProducerError> {
        let mut latencies = Vec::new();
        loop {
            let command = self.command();
            let began = Instant::now();
            // Measure at least one command, even if the machine is too busy to start one within the window.
            if began >= end && !latencies.is_empty() {
                return Ok(latencies);
            }
            self.journal(command).await?;
            let latency = began.elapsed();
            if began >= start {
                let changes = std::iter::repeat_n(latency, self.order.in_flight);
                latencies.extend(changes);
            }
        }
    }

    /// Proposes a command and, like the observer, retries if the proposal had no effect.
    async fn journal(&self, command: Command) -> Result<(), ProducerError> {
        loop {
            match self.work.propose(command.clone()).await {
                Ok(committed) => match committed.outcome {
                    Outcome::Appended { known: 0, .. } => return Ok(()),
                    other => {
                        let reason = format!("unexpected outcome for a batch: {other:?}");
                        return Err(ProducerError::Rejected(reason));
                    }
                },
                Err(ProposeError::Unavailable(_) | ProposeError::Overloaded) => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                Err(error) => return Err(ProducerError::Unknown(error)),
            }
        }
    }

    /// Builds the next command from all in-flight changes, grouped into sync messages of one document each.
    fn command(&mut self) -> Command {
        let mut left = self.order.in_flight;
        let mut batches = Vec::new();
        while left > 0 {
            let document = (self.made as usize / MESSAGE_CHANGES) % DOCUMENTS;
            let count = left.min(MESSAGE_CHANGES);
            let events = (0..count).map(|_| SequencedEvent::Inline(self.event(document))).collect();
            batches.push(DocumentBatch {
                app_id: AppId::from_trusted(FORMATION),
                document: DocumentKey::parse(&format!("messages:{}-{document}", self.order.number))
                    .expect("a short key"),
                events,
                sender: None,
            });
            left -= count;
        }
        Command::AppendChanges(AppendChanges {
            fence: self.work.fence,
            org_id: self.org.clone(),
            batches,
            rows: RowForm::Shared,
        })
    }

    /// Builds a document's next change, which depends on the previous one.
    fn event(&mut self, document: usize) -> NewEvent {
        self.made += 1;
        self.noise[..8].copy_from_slice(&self.made.to_be_bytes());
        let bytes = self.noise.clone();
        // The journal treats the hash as an opaque ID. The mesh is responsible for computing the real one.
        let mut change_hash = [0; 32];
        change_hash.copy_from_slice(&bytes[..32]);
        let change_hash = Hash32(change_hash);
        let deps = self.heads[document].replace(change_hash).into_iter().collect();
        NewEvent {
            change_hash,
            actor: "00112233445566778899aabbccddeeff".to_owned(),
            patches: format!(r#"[{{"op":"put","path":["step"],"value":{}}}]"#, self.made)
                .into_bytes(),
            body: EventBody::Change { deps, bytes },
            wrapping: None,
            images: None,
            too_deep: None,
            reported_time: None,
        }
    }
}

//! Real Kafka, Redis and Postgres servers, which can be rolled back and read back with their own clients.

mod bucket;
mod kafka;
mod postgres;
mod process;
mod redis;

use std::collections::HashSet;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::network::Network;
use super::recorder::Recorder;
use super::retry::until;
use crate::history::{Delivery, Payload};
pub(crate) use bucket::Bucket;
use process::Process;

/// Timeout for a server to serve requests. Kafka is the slowest.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval between polls of a starting server.
const START_PAUSE: Duration = Duration::from_millis(200);

/// A type of server that the gateway delivers the payload `state` to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Product {
    /// A Kafka broker, read back with `kcat`.
    Kafka,
    /// A Redis stream, read back with `redis-cli`.
    Redis,
    /// Postgres tables, read back with `psql`.
    Postgres,
}

impl Product {
    /// Returns the name of the product and of its sink.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Redis => "redis",
            Self::Postgres => "postgres",
        }
    }

    /// Checks that the server and its clients are installed.
    ///
    /// # Errors
    /// A program is missing. The error says how to install it.
    pub fn check_installed(self) -> Result<()> {
        match self {
            Self::Kafka => kafka::libraries().map(drop),
            Self::Redis => redis::check_installed(),
            Self::Postgres => postgres::programs().map(drop),
        }
    }
}

/// What differs between the products.
trait Server: Sync + Send {
    /// Returns the `sink_type` that delivers to this server.
    fn sink_type(&self, process: &Process) -> Value;
    /// Creates the server's data directory.
    fn initialize(&self, process: &Process) -> Result<()>;
    /// Starts the server, and returns without waiting for it.
    fn spawn(&self, process: &mut Process) -> Result<()>;
    /// Succeeds if the server serves requests.
    fn ping(&self, process: &Process) -> Result<()>;
    /// Returns the names of the ways in which the server can be rolled back.
    fn methods(&self) -> [&'static str; 2];
    /// Saves whatever `restore` needs.
    fn back_up(&self, process: &Process, method: &str) -> Result<()>;
    /// Discards everything since the backup. May leave the server stopped.
    fn restore(&self, process: &mut Process, method: &str) -> Result<()>;
    /// Reads the server's events and documents.
    fn read(&self, process: &Process) -> Result<Contents>;
}

/// What a destination holds.
#[derive(Debug, Default)]
pub struct Contents {
    /// The events, in the order in which a consumer reads each document's.
    pub events: Vec<Delivery>,
    /// The documents of a consumer that keeps the last value per key: each key, and the hash of its content.
    pub documents: Vec<(String, String)>,
}

impl Contents {
    /// Replays a log in which `None` is a record that deletes its key.
    fn of_log(records: Vec<(String, Option<Delivery>)>) -> Self {
        let mut last = std::collections::BTreeMap::new();
        let mut events = Vec::new();
        for (key, event) in records {
            last.insert(key, event.as_ref().and_then(|event| event.content.clone()));
            events.extend(event);
        }
        let documents = last.into_iter().filter_map(|(key, content)| Some((key, content?)));
        Self { events, documents: documents.collect() }
    }
}

/// A running server.
pub struct Destination {
    /// The server's type.
    pub product: Product,
    server: Box<dyn Server>,
    process: Mutex<Process>,
    /// The events that were recorded before earlier rollbacks: each ID, and the hash of its bytes.
    recorded: Mutex<HashSet<(String, String)>>,
}

impl Destination {
    /// Starts these servers concurrently in the sinks' network namespace, with their logs in `logs`.
    ///
    /// # Errors
    /// A server isn't installed, or doesn't respond.
    pub fn start_all(products: &[Product], network: &Network, logs: &Path) -> Result<Vec<Self>> {
        std::thread::scope(|scope| {
            let start = |product: &Product| {
                let product = *product;
                scope.spawn(move || {
                    let started = Self::start(product, network, logs);
                    started.with_context(|| format!("start {}", product.name()))
                })
            };
            let threads: Vec<_> = products.iter().map(start).collect();
            let threads = threads.into_iter();
            threads.map(|thread| thread.join().map_err(|_| anyhow!("a thread panicked"))?).collect()
        })
    }

    fn start(product: Product, network: &Network, logs: &Path) -> Result<Self> {
        product.check_installed()?;
        let server: Box<dyn Server> = match product {
            Product::Kafka => Box::new(kafka::Kafka { libraries: kafka::libraries()? }),
            Product::Redis => Box::new(redis::Redis),
            Product::Postgres => Box::new(postgres::Postgres { programs: postgres::programs()? }),
        };
        let process = Process::prepare(product.name(), network, logs)?;
        server.initialize(&process)?;
        let started =
            Self { product, server, process: Mutex::new(process), recorded: Mutex::default() };
        started.ensure_running(&mut started.process())?;
        Ok(started)
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ensure_running(&self, process: &mut Process) -> Result<()> {
        if !process.is_started() {
            self.server.spawn(process)?;
        }
        until(START_TIMEOUT, START_PAUSE, || self.server.ping(process))
    }

    /// Returns the `sink_type` that delivers to this server.
    #[must_use]
    pub fn sink_type(&self) -> Value {
        self.server.sink_type(&self.process())
    }

    /// Returns the names of the ways in which the server can be rolled back.
    #[must_use]
    pub fn methods(&self) -> [&'static str; 2] {
        self.server.methods()
    }

    /// Takes a backup, lets the server receive events for `age`, restores the backup, and waits for the server.
    /// Records the events that the server held before, so that their redeliveries can be compared with them.
    ///
    /// # Errors
    /// A step fails. The server may have been rolled back regardless.
    pub fn roll_back(&self, method: &str, age: Duration, recorder: &Recorder) -> Result<()> {
        let mut process = self.process();
        self.server.back_up(&process, method).context("take a backup")?;
        std::thread::sleep(age);
        let name = self.product.name();
        // An earlier rollback may have removed the topic, which takes a moment to be created again.
        let held = self.read_from(&process).unwrap_or_default();
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        let mut events = held.events;
        events.retain(|event| recorded.insert((event.event.clone(), event.body.clone())));
        for event in events {
            recorder.record_observation(name, Payload::BeforeRollback(event));
        }
        recorder.record_observation(name, Payload::Rollback(name.to_owned()));
        let restored = self.server.restore(&mut process, method).context("restore the backup");
        self.ensure_running(&mut process).and(restored)
    }

    /// Reads everything that the server holds.
    ///
    /// # Errors
    /// The client fails, or the server holds something other than events.
    pub fn read(&self) -> Result<Contents> {
        self.read_from(&self.process())
    }

    fn read_from(&self, process: &Process) -> Result<Contents> {
        let name = self.product.name();
        let mut contents = self.server.read(process).with_context(|| format!("read {name}"))?;
        for event in &mut contents.events {
            event.sink = name.to_owned();
            event.acknowledged = true;
        }
        Ok(contents)
    }
}

//! The clients' workloads, and the watchers of the cluster.

pub(crate) mod bursts;
pub mod devices;
mod field_device;
pub(crate) mod lifecycle;
pub mod registers;
pub(crate) mod relays;
mod repairs;
pub(crate) mod streams;
pub mod tenants;
pub mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use anyhow::{Context, Result};

use crate::harness::api::{Client, Request, Response, TransportError};
use crate::history::Kind;

/// A group of worker threads that run until they are stopped.
#[derive(Default)]
pub struct WorkerGroup {
    running: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl WorkerGroup {
    /// Returns an empty group.
    #[must_use]
    pub fn new() -> Self {
        Self { running: Arc::new(AtomicBool::new(true)), threads: Vec::new() }
    }

    /// Spawns a thread that calls `work` repeatedly until the group is stopped.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn add(&mut self, name: &str, mut work: impl FnMut() + Send + 'static) -> Result<()> {
        let running = Arc::clone(&self.running);
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            while running.load(Ordering::Relaxed) {
                work();
            }
        });
        self.threads.push(thread.with_context(|| format!("start {name}"))?);
        Ok(())
    }

    /// Signals all threads to stop, and joins them.
    ///
    /// # Errors
    /// A thread panicked, which is a bug in the suite.
    pub fn stop(self) -> Result<()> {
        self.running.store(false, Ordering::Relaxed);
        for thread in self.threads {
            let name = thread.thread().name().unwrap_or_default().to_owned();
            thread.join().map_err(|_| anyhow::anyhow!("{name} panicked"))?;
        }
        Ok(())
    }
}

/// The classified outcome of one request.
pub(crate) struct RequestOutcome {
    pub(crate) kind: Kind,
    pub(crate) response: Response,
    pub(crate) error: Option<String>,
}

/// Sends a request once, and classifies the outcome.
pub(crate) fn send_once(client: &mut Client, request: &Request<'_>) -> RequestOutcome {
    match client.send(request) {
        Ok(response) if response.status < 300 => {
            RequestOutcome { kind: Kind::Ok, response, error: None }
        }
        Ok(response) => {
            let kind = if response.is_unknown() { Kind::Info } else { Kind::Fail };
            RequestOutcome { kind, error: Some(response.summary()), response }
        }
        Err(silence) => {
            let kind = match silence {
                TransportError::NotSent(_) => Kind::Fail,
                TransportError::Lost(_) => Kind::Info,
            };
            RequestOutcome { kind, response: Response::default(), error: Some(silence.to_string()) }
        }
    }
}

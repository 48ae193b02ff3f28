//! Writes each event as it occurs, so that the history survives a crash of the harness.

use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result};

use crate::history::{Event, Kind, Payload};

/// A handle for recording events. Cheap to clone.
#[derive(Clone)]
pub struct Recorder {
    began: Instant,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    events: Vec<Event>,
    file: std::io::BufWriter<std::fs::File>,
}

impl Recorder {
    /// Starts a new history.
    ///
    /// # Errors
    /// The file can't be created.
    pub fn begin(path: &Path) -> Result<Self> {
        let file =
            std::fs::File::create(path).with_context(|| format!("create {}", path.display()))?;
        let inner = Inner { events: Vec::new(), file: std::io::BufWriter::new(file) };
        Ok(Self { began: Instant::now(), inner: Arc::new(Mutex::new(inner)) })
    }

    /// Nanoseconds since the run began.
    #[must_use]
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Records an event with the current time.
    pub fn record(&self, process: &str, kind: Kind, what: Payload) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        // The timestamp is taken under the lock, so that the history is in chronological order.
        let (index, time) = (inner.events.len() as u64, self.now());
        let event = Event { index, time, kind, process: process.to_owned(), what };
        // An event that can't be written to the file is still checked from memory.
        if serde_json::to_writer(&mut inner.file, &event).is_ok() {
            inner.file.write_all(b"\n").ok();
        }
        inner.events.push(event);
    }

    /// Records an observation that isn't an operation.
    pub fn record_observation(&self, process: &str, what: Payload) {
        self.record(process, Kind::Info, what);
    }

    /// Calls `look` with all events recorded so far.
    pub fn with_events<T>(&self, look: impl FnOnce(&[Event]) -> T) -> T {
        look(&self.inner.lock().unwrap_or_else(PoisonError::into_inner).events)
    }

    /// Flushes the history and returns it.
    ///
    /// # Errors
    /// The file can't be flushed.
    pub fn finish(&self) -> Result<Vec<Event>> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        inner.file.flush().context("flush the history file")?;
        Ok(std::mem::take(&mut inner.events))
    }
}

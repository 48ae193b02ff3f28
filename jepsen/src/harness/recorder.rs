//! Writes each event at once, so that the history survives a crash of the harness.

use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result};

use crate::history::{Event, Kind, What};

/// Where events go. Cheap to clone.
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
    /// Begins a history.
    ///
    /// # Errors
    /// The file can't be made.
    pub fn begin(path: &Path) -> Result<Self> {
        let file =
            std::fs::File::create(path).with_context(|| format!("make {}", path.display()))?;
        let inner = Inner { events: Vec::new(), file: std::io::BufWriter::new(file) };
        Ok(Self { began: Instant::now(), inner: Arc::new(Mutex::new(inner)) })
    }

    /// Nanoseconds since the run began.
    #[must_use]
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Notes an event, with the time at which it is noted.
    pub fn note(&self, process: &str, kind: Kind, what: What) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        // The time is taken under the lock: the history is in the order of time.
        let (index, time) = (inner.events.len() as u64, self.now());
        let event = Event { index, time, kind, process: process.to_owned(), what };
        // An event that can't be written to the file is still judged from memory.
        if serde_json::to_writer(&mut inner.file, &event).is_ok() {
            inner.file.write_all(b"\n").ok();
        }
        inner.events.push(event);
    }

    /// Records an observation that isn't an operation.
    pub fn saw(&self, process: &str, what: What) {
        self.note(process, Kind::Info, what);
    }

    /// Looks at everything so far.
    pub fn look<T>(&self, look: impl FnOnce(&[Event]) -> T) -> T {
        look(&self.inner.lock().unwrap_or_else(PoisonError::into_inner).events)
    }

    /// Ends the history and returns it.
    ///
    /// # Errors
    /// The file can't be finished.
    pub fn finish(&self) -> Result<Vec<Event>> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        inner.file.flush().context("finish the history's file")?;
        Ok(std::mem::take(&mut inner.events))
    }
}

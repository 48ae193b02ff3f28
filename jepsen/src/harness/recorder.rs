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
    file: std::fs::File,
    /// The first error in writing the file.
    failure: Option<std::io::Error>,
}

impl Recorder {
    /// Starts a new history.
    ///
    /// # Errors
    /// The file can't be created.
    pub fn begin(path: &Path) -> Result<Self> {
        let file =
            std::fs::File::create(path).with_context(|| format!("create {}", path.display()))?;
        let inner = Inner { events: Vec::new(), file, failure: None };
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
        let index = inner.events.len() as u64;
        let time = self.now();
        let event = Event { index, time, kind, process: process.to_owned(), what };
        // An event that can't be written to the file is still checked from memory.
        if let Ok(mut line) = serde_json::to_vec(&event) {
            line.push(b'\n');
            // Nothing is buffered, because an interrupted run is ended with SIGKILL.
            let written = inner.file.write_all(&line);
            inner.failure = inner.failure.take().or_else(|| written.err());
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

    /// Returns the history.
    ///
    /// # Errors
    /// An event could not be written to the file.
    pub fn finish(&self) -> Result<Vec<Event>> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        inner.failure.take().map_or(Ok(()), Err).context("write the history file")?;
        Ok(std::mem::take(&mut inner.events))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_in_the_file_as_soon_as_it_is_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.jsonl");
        let recorder = Recorder::begin(&path).unwrap();
        recorder.record_observation("harness", Payload::Phase("chaos".to_owned()));
        assert_eq!(crate::history::read(&path).unwrap(), recorder.with_events(<[_]>::to_vec));
    }
}

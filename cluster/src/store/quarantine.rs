//! Permanently takes a data directory out of service.
//!
//! A node whose data is corrupt or has diverged from the majority must never serve or vote with that data
//! again. The reason is therefore written to the directory, where it is checked first on every startup.

use std::sync::Arc;
use std::{fs, io};

use tokio::sync::watch;

use super::directory::Directory;
use super::error::{OpenError, StoreError};

/// Holds the first corruption that any reader of the store detects.
#[derive(Clone)]
pub(super) struct CorruptionSignal(Arc<watch::Sender<Option<String>>>);

impl CorruptionSignal {
    pub(super) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Records corruption. Only the first report is kept.
    pub(super) fn record(&self, what: impl Into<String>) {
        self.0.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                *current = Some(what.into());
            }
            first
        });
    }

    /// Records a RocksDB error that reports corruption, and ignores other errors.
    pub(super) fn record_if_corrupt(&self, doing: &str, error: &rocksdb::Error) {
        if error.kind() == rocksdb::ErrorKind::Corruption {
            self.record(format!("could not {doing}: {error}"));
        }
    }

    pub(super) fn watch(&self) -> watch::Receiver<Option<String>> {
        self.0.subscribe()
    }
}

impl Directory {
    /// Rejects a directory that was taken out of service.
    pub(crate) fn check_in_service(&self) -> Result<(), OpenError> {
        match fs::read_to_string(self.out_of_service()) {
            Ok(reason) => {
                let reason = reason.trim();
                Err(OpenError::Corrupt(format!("it was taken out of service: {reason}")))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(self.unreadable(StoreError::io("read OUT-OF-SERVICE")(error))),
        }
    }

    /// Takes the directory out of service. Durable on return.
    pub(super) fn take_out_of_service(&self, reason: &str) -> io::Result<()> {
        let path = self.out_of_service();
        if path.exists() {
            return Ok(());
        }
        self.write_durably(&path, format!("{reason}\n").as_bytes())
    }
}

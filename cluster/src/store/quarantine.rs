//! Taking a data directory out of service, for good.
//!
//! A node whose data is damaged or differs from the majority's must never serve or vote with that
//! data again. So the reason is written into the directory, where every start looks first.

use std::sync::Arc;
use std::{fs, io};

use tokio::sync::watch;

use super::directory::Directory;
use crate::error::StartError;

/// The repair advice for a damaged node whose cluster has other voters.
pub(super) const REPLACE: &str = "the other nodes have everything: remove this node from the cluster, empty its \
                       data directory, and let it join again";
/// The repair advice for a damaged node that is the only voter.
pub(super) const RESTORE: &str = "there is no other node: keep this data directory, and restore the newest snapshot \
                       into an empty one";

/// Holds the first sign of damage that any reader of the store meets.
#[derive(Clone)]
pub(super) struct Damage(Arc<watch::Sender<Option<String>>>);

impl Damage {
    pub(super) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Notes damage. Only the first report is kept.
    pub(super) fn note(&self, what: impl Into<String>) {
        self.0.send_if_modified(|noted| {
            let first = noted.is_none();
            if first {
                *noted = Some(what.into());
            }
            first
        });
    }

    /// Notes a RocksDB error that reports corruption, and ignores other errors.
    pub(super) fn note_if_corrupt(&self, doing: &str, error: &rocksdb::Error) {
        if error.kind() == rocksdb::ErrorKind::Corruption {
            self.note(format!("could not {doing}: {error}"));
        }
    }

    pub(super) fn watch(&self) -> watch::Receiver<Option<String>> {
        self.0.subscribe()
    }
}

impl Directory {
    /// Refuses a directory that was taken out of service.
    pub(crate) fn check_in_service(&self) -> Result<(), StartError> {
        match fs::read_to_string(self.out_of_service()) {
            Ok(reason) => {
                let reason = reason.trim();
                Err(self.refuse(format!("it was taken out of service: {reason}")))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(self.refuse(format!("could not read OUT-OF-SERVICE: {error}"))),
        }
    }

    /// Takes the directory out of service; durable when it returns.
    pub(super) fn take_out_of_service(&self, reason: &str) -> io::Result<()> {
        let path = self.out_of_service();
        if path.exists() {
            return Ok(());
        }
        self.write_durably(&path, format!("{reason}\n").as_bytes())
    }
}

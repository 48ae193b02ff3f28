//! Blocks participation in consensus until the other members have confirmed that this node's disk wasn't
//! rolled back. `watching::confirmation` queries them.

use std::sync::Arc;

use tokio::sync::watch;
use tonic::Status;

use crate::transport::admission::out_of_service;

/// Whether the other nodes have confirmed this node's disk.
#[derive(Clone)]
pub(crate) struct ConfirmedDisk(Arc<watch::Sender<DiskConfirmation>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskConfirmation {
    Asking,
    Confirmed,
    SetBack,
}

impl Default for ConfirmedDisk {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(DiskConfirmation::Asking)))
    }
}

impl ConfirmedDisk {
    /// Whether the other members have confirmed this node's disk.
    pub(crate) fn is_confirmed(&self) -> bool {
        *self.0.borrow() == DiskConfirmation::Confirmed
    }

    /// Resolves when the disk is confirmed.
    ///
    /// # Errors
    /// The disk was rolled back.
    pub(crate) async fn confirmed(&self) -> Result<(), Status> {
        if self.is_confirmed() {
            return Ok(());
        }
        let mut standing = self.0.subscribe();
        let known = standing.wait_for(|standing| *standing != DiskConfirmation::Asking).await;
        match known.map(|standing| *standing) {
            Ok(DiskConfirmation::Confirmed) => Ok(()),
            _ => Err(out_of_service("its disk was rolled back")),
        }
    }

    pub(crate) fn set(&self, standing: DiskConfirmation) {
        self.0.send_replace(standing);
    }
}

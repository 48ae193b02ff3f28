//! Blocks participation in consensus until the other members have confirmed that this node's disk wasn't
//! rolled back. `monitor::disk_confirmation` queries them.

use std::sync::Arc;

use tokio::sync::watch;
use tonic::Status;

use crate::transport::admission::out_of_service;

/// Whether the other nodes have confirmed this node's disk.
#[derive(Clone)]
pub(crate) struct ConfirmedDisk(Arc<watch::Sender<DiskConfirmation>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskConfirmation {
    Pending,
    Confirmed,
    SetBack,
}

impl Default for ConfirmedDisk {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(DiskConfirmation::Pending)))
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
        let mut confirmation = self.0.subscribe();
        let known =
            confirmation.wait_for(|confirmation| *confirmation != DiskConfirmation::Pending).await;
        match known.map(|confirmation| *confirmation) {
            Ok(DiskConfirmation::Confirmed) => Ok(()),
            _ => Err(out_of_service("its disk was rolled back")),
        }
    }

    pub(crate) fn set(&self, confirmation: DiskConfirmation) {
        self.0.send_replace(confirmation);
    }
}

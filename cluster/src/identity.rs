//! The node ID and the cluster ID.

use std::sync::{Mutex, OnceLock};

use crate::store::{Store, StoreError};

/// This node's ID, and the cluster ID once the node belongs to a cluster.
pub(crate) struct Identity {
    node_id: u64,
    cluster_id: OnceLock<[u8; 16]>,
    /// Held while a cluster ID is written, so that two bootstraps can't both succeed.
    adopting: Mutex<()>,
}

impl Identity {
    pub(crate) fn new(node_id: u64, cluster_id: Option<[u8; 16]>) -> Self {
        let known = OnceLock::new();
        if let Some(cluster_id) = cluster_id {
            known.get_or_init(|| cluster_id);
        }
        Self { node_id, cluster_id: known, adopting: Mutex::new(()) }
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.node_id
    }

    pub(crate) fn cluster_id(&self) -> Option<[u8; 16]> {
        self.cluster_id.get().copied()
    }

    /// Durably binds this node to a cluster, unless it already belongs to one.
    ///
    /// Returns the data directory's cluster ID after the call. Blocks on disk I/O.
    ///
    /// # Errors
    /// The write to the store failed.
    pub(crate) fn adopt(
        &self,
        store: &Store,
        cluster_id: [u8; 16],
    ) -> Result<[u8; 16], StoreError> {
        let guard = self.adopting.lock();
        let bound_to = match self.cluster_id.get() {
            Some(known) => *known,
            None => {
                store.adopt(cluster_id)?;
                *self.cluster_id.get_or_init(|| cluster_id)
            }
        };
        drop(guard);
        Ok(bound_to)
    }
}

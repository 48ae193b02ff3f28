//! Shuts down a node that was removed, or can't be a member. A removal is written to the data directory first, so
//! that the node never starts again.

use peat_gateway_state::ids::NodeId;
use tokio::sync::watch;
use tonic::Status;

use super::core::Core;
use crate::blocking::blocking;
use crate::membership::Departure;
use crate::transport::admission;

/// Publishes the reason why this node must leave its cluster.
#[derive(Default)]
pub(crate) struct Exit(watch::Sender<Option<Departure>>);

impl Exit {
    /// Watches for a reason to shut this node down.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Departure>> {
        self.0.subscribe()
    }

    /// Shuts this node down because it can't be a member now.
    pub(super) fn fail(&self, reason: String) {
        self.0.send_replace(Some(Departure::Failed(reason)));
    }

    /// Handles this node's removal if a member's error status reports it.
    ///
    /// Returns whether the status reported that this node was removed.
    pub(crate) async fn handle_removal(&self, core: &Core, status: &Status) -> bool {
        let removed = admission::removed_node(status) == Some(core.node_id().0);
        if removed {
            self.leave(core).await;
        }
        removed
    }

    /// Records this node's removal in the data directory, and signals the process to exit.
    pub(super) async fn leave(&self, core: &Core) {
        let store = core.store.clone();
        let reason = removed_reason(core.node_id());
        let written = blocking(move || store.mark_removed(&reason)).await;
        match written {
            Ok(Ok(())) => tracing::info!("this node was removed from its cluster; shutting down"),
            // The node exits anyway: the members reject its ID regardless of what is on its disk.
            Ok(Err(error)) => tracing::error!(%error, "could not persist the removal"),
            Err(error) => tracing::error!(%error, "could not persist the removal"),
        }
        self.0.send_replace(Some(Departure::Removed));
    }
}

fn removed_reason(node: NodeId) -> String {
    format!("node {node} was removed from its cluster\n")
}

//! Ends a node that was removed or duplicated. A removal is written to the data directory first, so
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
    /// Watches for the reason to end this node.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Departure>> {
        self.0.subscribe()
    }

    /// Ends this node because another process runs with the same id.
    pub(super) fn note_duplicate(&self, reason: String) {
        self.0.send_replace(Some(Departure::Duplicate(reason)));
    }

    /// Notes that this node was removed, where a member's refusal says so.
    ///
    /// Returns whether the status said that this node was removed.
    pub(crate) async fn note_removal(&self, core: &Core, status: &Status) -> bool {
        let removed = admission::removed_node(status) == Some(core.node_id().0);
        if removed {
            self.leave(core).await;
        }
        removed
    }

    /// Writes into the data directory that this node was removed, and has the process end.
    pub(super) async fn leave(&self, core: &Core) {
        let store = core.store.clone();
        let reason = removed_reason(core.node_id());
        let written = blocking(move || store.mark_removed(&reason)).await;
        match written {
            Ok(Ok(())) => tracing::info!("this node was removed from its cluster and ends"),
            // The node ends all the same: the members refuse its id whatever its disk says.
            Ok(Err(error)) => tracing::error!(%error, "could not write down the removal"),
            Err(error) => tracing::error!(%error, "could not write down the removal"),
        }
        self.0.send_replace(Some(Departure::Removed));
    }
}

fn removed_reason(node: NodeId) -> String {
    format!("node {node} was removed from its cluster\n")
}

//! The node lifecycle: open, bootstrap or rejoin, run, stop.
//!
//! ```text
//!  Node::start   store opened ─► listener bound ─► consensus built ─► peers served ─► consensus runs
//!                                                              └─► bootstrap, in the background
//!  Node::stop    leadership transferred ─► forwarded proposals completed ─► connections closed
//!                ─► consensus shut down ─► store closed
//!  drop          connections closed, consensus shut down: like a crash, but the process keeps running
//! ```
//!
//! Imports point down this list:
//!
//! * `start`, `tasks`, `serve`: assemble a node, start its background tasks, and serve other nodes.
//! * `parts`: owns all state, and lends each subsystem what it needs.
//! * The subsystems, such as `write`, `read`, `membership`, `bootstrap`, `monitor` and `versions`. Each
//!   declares its dependencies as parameters or as a struct of references.
//! * `core`: consensus, store, peers, identity and health.

mod bootstrap;
mod core;
mod credentials;
mod departure;
mod early_election;
mod find_leader;
mod fips;
pub(crate) mod floor;
mod handshake;
mod leadership;
pub(crate) mod membership;
pub(crate) mod monitor;
mod other_clusters;
pub(crate) mod parts;
pub(crate) mod peer_query;
mod quorum_loss;
mod quorum_probe;
mod raise;
pub(crate) mod read;
mod readiness;
mod roles;
mod serve;
mod snapshot_receiver;
mod start;
pub(crate) mod status;
mod tasks;
#[cfg(test)]
mod tests;
mod transfer;
mod versions;
pub(crate) mod write;

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;
use crate::membership::Departure;
use parts::Parts;
use transfer::transfer_leadership;

pub use transfer::TransferError;
pub use write::fairness::WriteCounts;

/// How long a stopping leader waits for a successor before stopping anyway.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node waits for its connections to close.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node waits for snapshot builders to flush rows to SST files.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long [`Node::abandon`] waits for Raft to shut down.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node keeps working on forwarded proposals. The forwarding node reports an
/// unknown outcome for each proposal that has no response by then.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Dropping it without [`Node::stop`] is equivalent to a crash.
///
/// The data directory is unlocked once the node has stopped and all clones of its handle are dropped.
pub struct Node {
    parts: Arc<Parts>,
    /// Cancels all of this node's tasks and closes its connections.
    shutdown: CancellationToken,
    listener: Option<JoinHandle<()>>,
    /// Why the bootstrap failed permanently.
    bootstrap_failure: watch::Receiver<Option<String>>,
}

impl Node {
    /// Returns a handle through which the rest of the gateway uses this node.
    pub fn handle(&self) -> Handle {
        Handle { parts: self.parts.clone() }
    }

    /// Resolves with the reason when the node can't continue: storage failed, Raft shut down, the
    /// bootstrap failed permanently, or another process has this node's ID. The process must exit.
    /// Cancel-safe.
    pub async fn failed(&mut self) -> String {
        let mut storage = self.parts.core.store.failure();
        let consensus = self.parts.core.raft.metrics();
        let mut server = roles::RoleWatch::new(&self.parts.core);
        let mut has_stopped = false;
        let mut departure = self.parts.exit.subscribe();
        loop {
            if let Some(reason) = storage.borrow_and_update().clone() {
                return reason;
            }
            if let Some(reason) = self.bootstrap_failure.borrow_and_update().clone() {
                return reason;
            }
            if let Some(Departure::Failed(reason)) = departure.borrow_and_update().clone() {
                return reason;
            }
            let running = consensus.borrow_watched().running_state.clone();
            if let Err(fatal) = running {
                return format!("consensus stopped: {fatal}");
            }
            if has_stopped {
                return "consensus stopped without reporting a reason".to_owned();
            }
            // Raft's full metrics change several times per write. Roles rarely change, and their
            // watch ends when Raft stops. Any other closed channel disables only its own branch.
            tokio::select! {
                Ok(()) = storage.changed() => {}
                Ok(()) = self.bootstrap_failure.changed() => {}
                changed = server.changed() => has_stopped = !changed,
                Ok(()) = departure.changed() => {}
            }
        }
    }

    /// Resolves when this node is removed from its cluster. The process must exit, and the data
    /// directory is marked so that this node can't start again. Cancel-safe.
    pub fn removed(&self) -> impl Future<Output = ()> + use<> {
        let mut departure = self.parts.exit.subscribe();
        async move {
            // The sender lives as long as the node; without it nothing more can happen.
            if departure.wait_for(|left| *left == Some(Departure::Removed)).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Transfers leadership, completes the proposals that other nodes forwarded, stops serving peers, and
    /// closes the store.
    ///
    /// The data directory is unlocked once all clones of the handle are dropped too.
    ///
    /// Dropping the future drops the node, which skips the remaining steps as a crash would.
    pub async fn stop(mut self) {
        self.transfer_leadership().await;
        // As a follower, this node still learns the outcome of the entries that it proposed as
        // leader.
        let left = tokio::time::timeout(FORWARDED_TIMEOUT, self.parts.forwarded.drain()).await;
        if left.is_err() {
            tracing::warn!(
                "forwarded proposals were still in flight after {} s",
                FORWARDED_TIMEOUT.as_secs()
            );
        }
        self.shutdown.cancel();
        if let Err(error) = self.parts.core.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not shut down cleanly");
        }
        let finished = self.parts.core.store.finish_snapshots();
        if tokio::time::timeout(SNAPSHOT_TIMEOUT, finished).await.is_err() {
            tracing::warn!(
                "timed out waiting for a snapshot; it is still using the data directory"
            );
        }
        if let Some(listener) = self.listener.take()
            && tokio::time::timeout(LISTENER_TIMEOUT, listener).await.is_err()
        {
            tracing::warn!("timed out waiting for the peer listener to stop");
        }
    }

    /// Stops the node as a crash would: leadership isn't transferred, and forwarded proposals get no
    /// response. Waits a bounded time for Raft to shut down, so that the process doesn't exit in the
    /// middle of a step.
    ///
    /// Dropping the future also stops the node, without that wait.
    pub async fn abandon(self) {
        self.shutdown.cancel();
        let ended = self.parts.core.raft.shutdown();
        if tokio::time::timeout(ABANDON_TIMEOUT, ended).await.is_err() {
            tracing::warn!("timed out waiting for consensus to shut down");
        }
    }

    /// Transfers leadership to the most up-to-date follower, if any, and waits for the transfer.
    /// This node continues as a follower. Does nothing if this node isn't the leader.
    ///
    /// Dropping the future cancels only the wait; a transfer that has started continues.
    pub async fn transfer_leadership(&self) {
        match transfer_leadership(&self.parts.core, None, TRANSFER_TIMEOUT).await {
            Ok(node) => tracing::info!(%node, "transferred leadership"),
            Err(TransferError::NotLeader | TransferError::NoOther) => {}
            Err(error) => tracing::warn!(%error, "could not transfer leadership"),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.shutdown.cancel();
        // Consensus must be stopped explicitly, because handles that hold it may outlive the node.
        let raft = self.parts.core.raft.clone();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { raft.shutdown().await.ok() });
        }
    }
}

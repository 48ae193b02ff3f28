//! The life of a node: open, bootstrap or rejoin, run, stop.
//!
//! ```text
//!  Node::start   store opened ─► listener bound ─► consensus built ─► peers served ─► consensus runs
//!                                                              └─► bootstrap, in the background
//!  Node::stop    leadership handed on ─► forwarded proposals answered ─► connections cut
//!                ─► consensus ended ─► store closed
//!  drop          connections cut, consensus ended: what a crash does, but for the process
//! ```
//!
//! Imports point down this list:
//!
//! * `start`, `tasks`, `serve`: put a node together, start its background work, answer other nodes.
//! * `parts`: owns all state, and lends each activity its share.
//! * The activities, such as `write`, `read`, `membership`, `founding`, `watching` and `versions`. Each names what it
//!   needs, as parameters or as a struct of references.
//! * `core`: consensus, store, peers, identity and health.

mod core;
mod departure;
mod early_election;
mod find_leader;
mod founding;
mod introduce;
mod leadership;
mod majority;
pub(crate) mod membership;
pub(crate) mod parts;
mod raise;
pub(crate) mod read;
mod readiness;
mod renewal;
mod serve;
mod start;
pub(crate) mod status;
pub(crate) mod survey;
mod tasks;
#[cfg(test)]
mod tests;
mod transfer;
mod versions;
pub(crate) mod watching;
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
/// How long a stopping node waits for its connections to end.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node waits for snapshot builders to flush rows to table files.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long [`Node::abandon`] waits for consensus to end.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(2);
/// How often [`Node::failed`] checks that consensus still runs.
const CONSENSUS_LOOK: Duration = Duration::from_millis(100);
/// How long a stopping node keeps working on forwarded proposals. The forwarding node reports an
/// unknown outcome for each proposal that is unanswered by then.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Dropping it without [`Node::stop`] is like pulling the plug.
///
/// The data directory is free again once the node has stopped and all clones of its handle are dropped.
pub struct Node {
    parts: Arc<Parts>,
    /// Ends all tasks of this node and cuts its connections.
    shutdown: CancellationToken,
    listener: Option<JoinHandle<()>>,
    /// Why the bootstrap can't succeed.
    bootstrap_failure: watch::Receiver<Option<String>>,
}

impl Node {
    /// Returns a handle through which the rest of the gateway uses this node.
    pub fn handle(&self) -> Handle {
        Handle { parts: self.parts.clone() }
    }

    /// Resolves with the reason when the node can't go on: the storage failed, consensus ended, the
    /// bootstrap can't succeed, or another process has this node's id. The process must end.
    /// Cancel-safe.
    pub async fn failed(&mut self) -> String {
        let mut storage = self.parts.core.store.failure();
        let consensus = self.parts.core.raft.metrics();
        let mut departure = self.parts.exit.subscribe();
        loop {
            if let Some(reason) = storage.borrow_and_update().clone() {
                return reason;
            }
            if let Some(reason) = self.bootstrap_failure.borrow_and_update().clone() {
                return reason;
            }
            if let Some(Departure::Duplicate(reason)) = departure.borrow_and_update().clone() {
                return reason;
            }
            let running = consensus.borrow_watched().running_state.clone();
            if let Err(fatal) = running {
                return format!("consensus ended: {fatal}");
            }
            // Consensus changes its metrics several times for each write, which is no reason to
            // wake up. A closed channel disables only its own branch.
            tokio::select! {
                Ok(()) = storage.changed() => {}
                Ok(()) = self.bootstrap_failure.changed() => {}
                () = tokio::time::sleep(CONSENSUS_LOOK) => {}
                Ok(()) = departure.changed() => {}
            }
        }
    }

    /// Resolves when this node was removed from its cluster. The process must end, and the data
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

    /// Hands leadership on, answers what other nodes forwarded, stops serving peers, and closes the
    /// store.
    ///
    /// The data directory is free once all clones of the handle are dropped too.
    ///
    /// Dropping the future drops the node, which skips the remaining steps as a crash would.
    pub async fn stop(mut self) {
        self.hand_on_leadership().await;
        // As a follower, this node still learns the outcome of the entries that it proposed as
        // leader.
        let left = tokio::time::timeout(FORWARDED_TIMEOUT, self.parts.forwarded.leave()).await;
        if left.is_err() {
            tracing::warn!(
                "proposals of other nodes were still unanswered after {} s",
                FORWARDED_TIMEOUT.as_secs()
            );
        }
        self.shutdown.cancel();
        if let Err(error) = self.parts.core.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not end cleanly");
        }
        let finished = self.parts.core.store.finish_snapshots();
        if tokio::time::timeout(SNAPSHOT_TIMEOUT, finished).await.is_err() {
            tracing::warn!("a snapshot did not end in time; it still uses the data directory");
        }
        if let Some(listener) = self.listener.take()
            && tokio::time::timeout(LISTENER_TIMEOUT, listener).await.is_err()
        {
            tracing::warn!("the peer listener did not end in time");
        }
    }

    /// Ends the node as a crash would: leadership isn't handed on, and forwarded proposals aren't
    /// answered. Waits a bounded time for consensus to end, so that the process doesn't exit in the
    /// middle of a step.
    ///
    /// Dropping the future ends the node too, without that wait.
    pub async fn abandon(self) {
        self.shutdown.cancel();
        let ended = self.parts.core.raft.shutdown();
        if tokio::time::timeout(ABANDON_TIMEOUT, ended).await.is_err() {
            tracing::warn!("consensus did not end in time");
        }
    }

    /// Transfers leadership to the most up-to-date follower, if any, and waits for the transfer.
    /// This node goes on as a follower. Does nothing where another node leads.
    ///
    /// Dropping the future ends only the wait: a transfer that has begun goes on.
    pub async fn hand_on_leadership(&self) {
        match transfer_leadership(&self.parts.core, None, TRANSFER_TIMEOUT).await {
            Ok(node) => tracing::info!(%node, "leadership is handed on"),
            Err(TransferError::NotLeader | TransferError::NoOther) => {}
            Err(error) => tracing::warn!(%error, "could not hand on leadership"),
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

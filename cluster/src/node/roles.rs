//! Watches the nodes' roles: who leads, in which term, and with which members.
//!
//! On a follower, openraft's server metrics also change with every append, because they have the time of the leader's
//! last contact. A loop that retried on each of those changes would lose its delay.

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;

use super::core::Core;
use crate::raft::TypeConfig;

type Metrics = RaftServerMetrics<TypeConfig>;

/// A subscription to changes of roles.
pub(super) struct RoleWatch {
    metrics: WatchReceiverOf<TypeConfig, Metrics>,
    seen: Metrics,
}

impl RoleWatch {
    /// Subscribes to the changes after this call.
    pub(super) fn new(core: &Core) -> Self {
        let mut metrics = core.raft.server_metrics();
        let seen = metrics.borrow_and_update().clone();
        Self { metrics, seen }
    }

    /// Waits for the next change. Returns `false` if Raft has shut down. Cancel-safe.
    pub(super) async fn changed(&mut self) -> bool {
        while self.metrics.changed().await.is_ok() {
            let now = self.metrics.borrow_and_update();
            self.seen.last_leader_contact = now.last_leader_contact;
            if self.seen != *now {
                self.seen = now.clone();
                return true;
            }
        }
        false
    }
}

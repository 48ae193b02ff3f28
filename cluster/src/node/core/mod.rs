//! The state shared by all of a node's subsystems: consensus, store, peers, identity and health. The core
//! doesn't depend on any subsystem.

pub(super) mod clocks;
pub(super) mod contact;
pub(super) mod disk;
pub(super) mod jumps;
pub(super) mod other_clusters;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use peat_gateway_state::Actor;
use peat_gateway_state::ids::NodeId;
use tokio::sync::watch;

use crate::alarm_kinds::AlarmKind;
use crate::config::Timing;
use crate::health::Health;
use crate::identity::Identity;
use crate::raft::{Member, StoredMembership, TypeConfig};
use crate::status::Leadership;
use crate::store::{Machine, Store};
use crate::transport::peers::Peers;
use clocks::Clocks;
use contact::{KnownCommits, LeaderContact};
use disk::ConfirmedDisk;
use jumps::JumpDetector;
use other_clusters::OtherClusters;

/// Delay between leader lookups. A leader change cuts the delay short.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(25);
/// The reason returned to waiting callers once Raft has shut down on this node.
pub(super) const SHUTTING_DOWN: &str = "this node is shutting down";

/// This node's Raft instance.
pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// The parts of a node that all subsystems share.
pub(crate) struct Core {
    pub(crate) raft: Raft,
    pub(crate) store: Store,
    pub(crate) identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) member: Member,
    pub(crate) timing: Timing,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// This node's alarms.
    pub(crate) health: Arc<Health>,
    /// The voters' clocks, and whether this node's clock agrees.
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) jumps: Arc<JumpDetector>,
    /// Whether the other nodes have confirmed this one's disk.
    pub(crate) disk: ConfirmedDisk,
    /// The evidence of other clusters where this one should be.
    pub(crate) other_clusters: OtherClusters,
    /// When this node's process started.
    pub(crate) started: std::time::Instant,
    /// Generated at startup. Distinguishes two processes that run with the same data directory.
    pub(crate) boot_id: u64,
}

impl Core {
    pub(crate) fn node_id(&self) -> NodeId {
        NodeId(self.identity.node_id())
    }

    pub(crate) fn cluster_id(&self) -> Option<[u8; 16]> {
        self.identity.cluster_id()
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.raft.server_metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// The membership that this node uses, committed or not.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        self.raft.server_metrics().borrow_watched().membership_config.clone()
    }

    /// The IDs of all voters and learners, for the simulation.
    #[cfg(test)]
    pub(crate) fn member_ids(&self) -> std::collections::BTreeSet<u64> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.nodes().map(|(node_id, _)| *node_id).collect()
    }

    /// Returns the actor of changes that this node makes without an operator.
    pub(crate) fn own_actor(&self) -> Actor {
        Actor {
            principal: format!("node:{}", self.node_id()),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    /// Why this node is permanently out of service, if it is.
    pub(crate) fn corruption(&self) -> Option<String> {
        self.health.detail(AlarmKind::Damaged)
    }

    /// Enables elections only while this node is eligible to lead. Called whenever an alarm changes the
    /// node's eligibility.
    pub(crate) fn update_election_eligibility(&self) {
        self.raft.runtime_config().elect(self.health.may_lead() && self.disk.is_confirmed());
    }

    /// Time since this node last heard from a leader; on the leader, time since the last quorum ack.
    pub(crate) fn leader_age(&self) -> Option<Duration> {
        // A deposed leader hears from its successor before the new term is on disk, so consider both ages.
        let ages = [self.quorum_age(), self.contact.age()];
        ages.into_iter().flatten().min()
    }

    /// Returns how long ago this node last knew of every commit, and the index that must be applied to
    /// reflect those commits.
    pub(crate) fn known_commits(&self) -> Option<KnownCommits> {
        self.quorum_age()
            .filter(|_| self.has_applied_all())
            .map(|age| KnownCommits { age, index: 0 })
            .or_else(|| self.contact.known())
    }

    /// Whether this node is the leader and has applied every acknowledged write. Its epoch claim
    /// follows all entries of earlier terms, and later writes are acknowledged only after the
    /// leader has applied them.
    fn has_applied_all(&self) -> bool {
        let current = self.raft.server_metrics().borrow_watched().vote.leader_id.term;
        matches!(*self.leadership.borrow(), Leadership::Leader { term, .. } if term == current)
    }

    /// Whether this node has recently heard from a leader, and so can learn the outcome of its proposals.
    pub(crate) fn has_leader_contact(&self) -> bool {
        self.leader_age().is_some_and(|age| age <= self.timing.election_timeout_max)
    }

    /// Time since a quorum last acknowledged this leader; `None` on followers and before the first acks.
    fn quorum_age(&self) -> Option<Duration> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader {
            return None;
        }
        if metrics.membership_config.voter_ids().count() == 1 {
            return Some(Duration::ZERO);
        }
        drop(metrics);
        let data = self.raft.data_metrics();
        let acknowledged = data.borrow_watched().last_quorum_acked?;
        Some(acknowledged.into_inner().elapsed())
    }

    /// Records the last quorum ack as contact with a leader, so that this node still has a
    /// recent contact right after losing leadership.
    pub(crate) fn record_quorum_ack(&self) {
        let acked_at = self.quorum_age().and_then(|age| std::time::Instant::now().checked_sub(age));
        match acked_at {
            Some(acked_at) if self.has_applied_all() => self.contact.record_processed(acked_at, 0),
            Some(acked_at) => self.contact.record(acked_at),
            None => {}
        }
    }
}

/// A handle to the core for subsystems that spawn tasks. A clone keeps the whole node alive but exposes only
/// the core.
#[derive(Clone)]
pub(crate) struct SharedCore(pub(super) Arc<dyn AsRef<Core> + Send + Sync>);

impl Deref for SharedCore {
    type Target = Core;

    fn deref(&self) -> &Core {
        (*self.0).as_ref()
    }
}

//! The interface through which the rest of the gateway proposes commands, reads the state and
//! watches the cluster.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{Actor, Envelope};
use tokio::sync::watch;

use crate::backup::SnapshotError;
use crate::error::{ProposeError, RaiseError, ReadIndexError};
use crate::membership::{MembershipChanged, MembershipError, MembershipOrder, MembershipView};
use crate::node::membership::membership_view;
use crate::node::membership::order::{Order, Request};
use crate::node::parts::Parts;
use crate::node::read::view::read;
use crate::node::status;
use crate::node::survey::{MemberAnswer, Respondent};
use crate::node::watching::watchdog;
use crate::node::write::fairness::WriteCounts;
use crate::store::tap::Tap;
use crate::store::tap_notes::KeyDepth;

pub use crate::node::watching::checks::NodeHealth;
pub use crate::request::{Committed, Consistency};
pub use crate::status::{Leadership, NodeStatus, NodeVersions, Raised, Role, Upgrade};
pub use crate::store::changes::Changes;
pub use crate::store::{StorageCounts, View};

/// Proposes, reads and watches through a running node. Cheap to clone; each clone keeps the data
/// directory open.
#[derive(Clone)]
pub struct Handle {
    pub(crate) parts: Arc<Parts>,
}

impl Handle {
    /// Proposes a client's command: here if this node leads, else at the leader, one hop at most.
    ///
    /// Dropping the future leaves the outcome unknown: a queued command is not withdrawn.
    ///
    /// # Errors
    /// See [`ProposeError`]: after `Unknown` only a retry with the same idempotency key is safe.
    pub async fn propose(
        &self,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<Committed, ProposeError> {
        self.parts.proposals().propose(envelope, timeout).await
    }

    /// Proposes a command that only the leader may issue, such as a cursor commit. The command is
    /// never forwarded.
    ///
    /// Dropping the future leaves the outcome unknown: a queued command is not withdrawn.
    ///
    /// # Errors
    /// `NotLeader` where this node leads no more; else as [`Handle::propose`].
    pub async fn propose_leader_work(
        &self,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<Committed, ProposeError> {
        self.parts.proposals().propose_leader_work(envelope, timeout).await
    }

    /// Returns a view of the state that is as new as `consistency` asks.
    ///
    /// A linearizable read asks the leader for its commit index in a round that began after this
    /// call, shared by all reads that wait, and waits until that index is applied here. (Raft §6.4)
    ///
    /// Cancel-safe: the round goes on for the other reads.
    ///
    /// # Errors
    /// See [`ReadIndexError`]; the caller answers 503.
    pub async fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> Result<View, ReadIndexError> {
        read(&self.parts.core, &self.parts.reads, consistency, timeout).await
    }

    /// Returns a view of what this node has applied, without any check of its age.
    pub fn local_view(&self) -> View {
        self.parts.core.store.view()
    }

    /// Writes a snapshot of a view of this node into a stream: the bytes of a snapshot file, never
    /// held as a whole. Blocks for as long as the reader takes.
    ///
    /// # Errors
    /// The disk or `to` failed. The bytes written so far are a truncated snapshot, which a reader
    /// refuses.
    pub fn write_snapshot(&self, view: &View, to: &mut dyn Write) -> Result<(), SnapshotError> {
        self.parts.core.store.stream_snapshot(view, to).map_err(|error| SnapshotError::of(&error))
    }

    /// Returns the counts of syncs, appends and applied entries since the start, for metrics.
    pub fn storage_counts(&self) -> StorageCounts {
        self.parts.core.store.counts()
    }

    /// Checks the liveness of this process, regardless of the cluster. Fails when a sync has been
    /// stuck for so long that only a restart could help.
    ///
    /// # Errors
    /// A sentence that says for how long the sync has been stuck.
    pub fn alive(&self) -> Result<(), String> {
        watchdog::alive(&self.parts.core)
    }

    /// Returns this node's alarms and the results of its disk, data and clock checks, for metrics
    /// and probes.
    pub fn health(&self) -> NodeHealth {
        self.parts.checks.health(&self.parts.core)
    }

    /// Returns how many writes of clients are under way, are waiting, or were refused on this node,
    /// for metrics.
    pub fn write_counts(&self) -> WriteCounts {
        self.parts.writes.counts()
    }

    /// Reads the peer certificates again; `false` where none are configured or nothing changed.
    /// Only new connections use the new certificates.
    ///
    /// A reload that has begun finishes even if the future is dropped.
    ///
    /// # Errors
    /// The new certificates can't be used, or other nodes would refuse them. The old certificates
    /// stay in use.
    pub async fn reload_peer_certificates(&self) -> Result<bool, String> {
        self.parts.credentials.reload_peer_certificates().await
    }

    /// When this node's peer certificate expires; `None` where it has none.
    pub fn peer_certificate_expires(&self) -> Option<SystemTime> {
        self.parts.credentials.peer_certificate_expires()
    }

    /// Uses another cluster token for all later calls; `false` where the token is unchanged.
    pub fn replace_cluster_token(&self, token: &str) -> bool {
        self.parts.credentials.replace_cluster_token(token)
    }

    /// Watches whether this node may do leader work.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.parts.core.leadership.clone()
    }

    /// Watches which kinds of records change on this node. [`Changes`] names the kinds that wake
    /// the receiver.
    pub fn changes(&self) -> watch::Receiver<Changes> {
        self.parts.core.store.changes()
    }

    /// Returns a tap that tells which rows are written on this node.
    pub fn tap(&self, depth: KeyDepth) -> Tap {
        Tap::new(self.parts.core.store.clone(), depth)
    }

    /// This node's id.
    pub fn node_id(&self) -> NodeId {
        self.parts.core.node_id()
    }

    /// The cluster's id; `None` until this node belongs to one.
    pub fn cluster_id(&self) -> Option<[u8; 16]> {
        self.parts.core.cluster_id()
    }

    /// This node's own status; never blocks on others.
    pub fn local_status(&self) -> NodeStatus {
        status::local_status(&self.parts.core)
    }

    /// Asks all members for their status in parallel. A member that doesn't answer within `timeout`
    /// is reported as `Down`. Cancel-safe.
    pub async fn members(&self, timeout: Duration) -> Vec<NodeStatus> {
        status::members(&self.parts.core, timeout).await
    }

    /// Returns the cluster's version as applied on this node. Commands up to that version may be
    /// proposed.
    ///
    /// The version only grows. Leader work that needs more waits; see
    /// `peat_gateway_state::command::version`.
    pub fn cluster_version(&self) -> u16 {
        self.parts.versions().cluster_version()
    }

    /// Returns the newest version that all members support, for a new cluster's first settings.
    /// Cancel-safe.
    ///
    /// # Errors
    /// A sentence that names a member that didn't answer in time.
    pub async fn common_version(&self, timeout: Duration) -> Result<u16, String> {
        self.parts.versions().common_version(timeout).await
    }

    /// Describes the unfinished upgrade that a result of [`Handle::members`] shows; `None` where no
    /// build is newer than the cluster.
    pub fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade> {
        self.parts.versions().upgrade(members)
    }

    /// Raises the cluster's version to the newest that every member supports: here if this node
    /// leads, else at the leader. There is no way back to an older build afterwards.
    ///
    /// A member that is down blocks the raise, unless it is listed in `without` as lost for good or
    /// sure to come back with a newer build.
    ///
    /// Dropping the future leaves the outcome unknown.
    ///
    /// # Errors
    /// See [`RaiseError`]. Asking again is always safe.
    pub async fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> Result<Raised, RaiseError> {
        self.parts.raiser().raise_version(actor, without, timeout).await
    }

    /// Changes the cluster's members, or hands leadership on: here if this node leads, else at the
    /// leader. `expected` is the membership's log index that the order was decided on.
    ///
    /// Dropping the future leaves the outcome unknown: the leader goes on with an order that it has
    /// received.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn change_members(
        &self,
        order: MembershipOrder,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> Result<MembershipChanged, MembershipError> {
        let request = Request { order: Order::Asked(order), actor, expected };
        self.parts.orders().change_members(request, timeout).await
    }

    /// Returns the membership's log index, whether a change is under way, and the removed nodes,
    /// from local state.
    pub fn membership(&self) -> MembershipView {
        membership_view(&self.parts.core)
    }

    /// Returns the members' names from local state, without a call to another node.
    pub fn member_names(&self) -> Vec<String> {
        self.parts.core.membership().nodes().map(|(_, member)| member.name.clone()).collect()
    }

    /// Returns the actor that the audit log shows for orders that this node gives by itself.
    pub fn own_actor(&self) -> Actor {
        self.parts.core.own_actor()
    }

    /// Makes the cluster that a waiting node's configuration describes: of its first members, or of
    /// this node alone.
    ///
    /// Dropping the future stops the attempt, but doesn't undo finished steps: nodes that have
    /// stored the cluster's id keep it.
    ///
    /// # Errors
    /// Refused where this node belongs to a cluster; unavailable where others are missing still.
    pub async fn found(&self, timeout: Duration) -> Result<(), MembershipError> {
        self.parts.founder().found_cluster(timeout).await
    }

    /// Asks the members at these addresses to add this waiting node, and waits until the log begins
    /// to arrive.
    ///
    /// Dropping the future stops the asking. This node may already be bound to that cluster, and
    /// the leader may still add it.
    ///
    /// # Errors
    /// Refused where this node belongs to a cluster; unavailable where no member takes it in.
    pub async fn join(
        &self,
        addresses: &[String],
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        self.parts.founder().join_on_order(addresses, timeout).await
    }

    /// Returns the leader's id from local state, which may be outdated; `None` where no leader is
    /// known.
    pub fn leader(&self) -> Option<NodeId> {
        self.parts.core.leader()
    }

    /// Checks that this node is ready to serve: its disk and data are sound, it has recovered, it
    /// has heard of a leader within three election timeouts, and applying keeps up. An orchestrated
    /// node must also be a voter.
    ///
    /// # Errors
    /// A sentence that says what the node still waits for.
    pub fn ready(&self) -> Result<(), String> {
        self.parts.ready()
    }

    /// Returns the members' ids and names as this node knows them.
    pub fn named_members(&self) -> Vec<(NodeId, String)> {
        self.parts
            .core
            .membership()
            .nodes()
            .map(|(id, member)| (NodeId(*id), member.name.clone()))
            .collect()
    }

    /// Registers the source of this node's answers to [`Handle::survey`]. The node holds a weak
    /// reference, so the caller must keep `respondent` alive. Only the first call counts.
    pub fn respond_with(&self, respondent: &Arc<dyn Respondent>) {
        self.parts.surveys.respond_with(respondent);
    }

    /// Puts a question to the [`Respondent`] of every member in parallel, this node included. Needs
    /// neither a leader nor a majority.
    ///
    /// Dropping the future discards the answers; a respondent that has begun runs to its end.
    pub async fn survey(&self, question: &str, timeout: Duration) -> Vec<MemberAnswer> {
        self.parts.surveys.ask_all(&self.parts.core, question, timeout).await
    }
}

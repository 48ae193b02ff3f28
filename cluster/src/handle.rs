//! The interface through which the rest of the gateway proposes commands, reads the state and
//! watches the cluster.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peat_gateway_host::problems::Problem;
use peat_gateway_state::ids::{NodeId, OrgId};
use peat_gateway_state::{Actor, Envelope, ReadError, Reader};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::backup::{SnapshotError, store_error};
use crate::blocking::blocking;
use crate::error::{
    CommonVersionError, LivenessError, PeerTlsError, ProposeError, RaiseError, ReadIndexError,
    ReadinessError,
};
use crate::membership::{MembershipChanged, MembershipCommand, MembershipError, MembershipView};
use crate::node::membership::membership_view;
use crate::node::membership::request::{Operation, Request};
use crate::node::monitor::watchdog;
use crate::node::parts::Parts;
use crate::node::peer_query::{MemberResponse, PeerQueryHandler};
use crate::node::read::view::read;
use crate::node::status;
use crate::node::write::fairness::WriteCounts;
use crate::store::tap::Tap;
use crate::store::tap_changes::KeyDepth;

pub use crate::node::monitor::checks::NodeHealth;
pub use crate::request::{Committed, Consistency};
pub use crate::status::{Leadership, NodeStatus, NodeVersions, Role, Upgrade, VersionRaised};
pub use crate::store::changes::Changes;
pub use crate::store::{StorageCounts, View};

/// Proposes, reads and watches through a running node. Cheap to clone; each clone keeps the data
/// directory open.
#[derive(Clone)]
pub struct Handle {
    pub(crate) parts: Arc<Parts>,
}

impl Handle {
    /// Proposes a client command, locally if this node is the leader, or else by forwarding it at most one hop.
    ///
    /// Dropping the future leaves the outcome unknown, because a queued command is not canceled.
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
    /// Dropping the future leaves the outcome unknown, because a queued command is not canceled.
    ///
    /// # Errors
    /// `NotLeader` if this node is no longer the leader; otherwise the same as [`Handle::propose`].
    pub async fn propose_leader_work(
        &self,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<Committed, ProposeError> {
        self.parts.proposals().propose_leader_work(envelope, timeout).await
    }

    /// Returns when to propose leader work that can wait, so that it shares a Raft round with other such work.
    /// The time is now unless the load is sustained, and at most 50 ms away.
    pub fn join_group_commit(&self) -> Instant {
        self.parts.writes.group_commits.join(Instant::now())
    }

    /// Returns a view of the state that is as fresh as `consistency` requires.
    ///
    /// A linearizable read requests the leader's commit index in a round that starts after this call and is
    /// shared by all waiting reads. It then waits until that index is applied locally. (Raft §6.4)
    ///
    /// Cancel-safe: the round continues for the other reads.
    ///
    /// # Errors
    /// See [`ReadIndexError`]; the caller responds with 503.
    pub async fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> Result<View, ReadIndexError> {
        read(&self.parts.core, &self.parts.reads, consistency, timeout).await
    }

    /// Returns a view of this node's applied state, without any staleness check.
    pub fn local_view(&self) -> View {
        self.parts.core.store.view()
    }

    /// Queries [`Handle::local_view`] on a blocking thread.
    ///
    /// # Errors
    /// The query failed or panicked, or the runtime is shutting down.
    pub async fn query_local<T: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn Reader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let handle = self.clone();
        let result = blocking(move || query(&handle.local_view())).await;
        result.map_err(|error| ReadError::Store { space: "requested", source: error.into() })?
    }

    /// Streams a snapshot of a local view in the snapshot file format, without buffering the whole snapshot.
    /// Blocks until the reader has consumed it.
    ///
    /// # Errors
    /// The disk or `to` failed. The bytes written so far are a truncated snapshot, which a reader
    /// rejects.
    pub fn write_snapshot(&self, view: &View, to: &mut dyn Write) -> Result<(), SnapshotError> {
        self.write_snapshot_for(view, u16::MAX, to)
    }

    /// Like [`Handle::write_snapshot`], for a client that supports cluster versions up to `version_max`. A newer
    /// snapshot is wrapped, so that the client can still verify and save it.
    ///
    /// # Errors
    /// Same as [`Handle::write_snapshot`].
    pub fn write_snapshot_for(
        &self,
        view: &View,
        version_max: u16,
        to: &mut dyn Write,
    ) -> Result<(), SnapshotError> {
        let written = self.parts.core.store.stream_snapshot(view, version_max, to);
        written.map_err(|error| store_error(&error))
    }

    /// Like [`Handle::write_snapshot`], with only what a new cluster needs to take over a stopped organization.
    ///
    /// # Errors
    /// Same as [`Handle::write_snapshot`], or the organization hasn't stopped in this view.
    pub fn write_organization(
        &self,
        view: &View,
        org: &OrgId,
        to: &mut dyn Write,
    ) -> Result<(), SnapshotError> {
        self.parts
            .core
            .store
            .stream_organization(view, org, to)
            .map_err(|error| store_error(&error))
    }

    /// Returns the number of syncs, appends and applied entries since startup, for metrics.
    pub fn storage_counts(&self) -> StorageCounts {
        self.parts.core.store.counts()
    }

    /// Checks the liveness of this process, regardless of the cluster. Fails when a sync has been
    /// stuck for so long that only a restart could help.
    ///
    /// # Errors
    /// See [`LivenessError`]; the process should be restarted.
    pub fn check_liveness(&self) -> Result<(), LivenessError> {
        watchdog::check_liveness(&self.parts.core)
    }

    /// Returns this node's alarms and the results of its disk, data and clock checks, for metrics
    /// and probes.
    pub fn health(&self) -> NodeHealth {
        self.parts.checks.health(&self.parts.core)
    }

    /// Returns this node's alarms as problems, each with its cause and its remedy.
    pub fn alarm_problems(&self) -> Vec<Problem> {
        self.parts.core.health.problems()
    }

    /// Returns the number of in-flight, queued and rejected client writes on this node, for metrics.
    pub fn write_counts(&self) -> WriteCounts {
        self.parts.writes.counts()
    }

    /// Reloads the peer certificates. Returns `false` if none are configured or nothing changed.
    /// Only new connections use the new certificates.
    ///
    /// Once started, a reload completes even if the future is dropped.
    ///
    /// # Errors
    /// The new certificates are unusable, or other nodes would reject them. The old certificates
    /// stay in use.
    pub async fn reload_peer_tls(&self) -> Result<bool, PeerTlsError> {
        self.parts.credentials.reload_peer_tls().await
    }

    /// When this node's peer certificate expires; `None` if it has no certificate.
    pub fn peer_certificate_expires(&self) -> Option<SystemTime> {
        self.parts.credentials.peer_certificate_expires()
    }

    /// Identifies the peer certificate and the CAs that this node has loaded; `None` if it has no certificate.
    pub fn peer_fingerprints(&self) -> Option<crate::PeerFingerprints> {
        self.parts.credentials.peer_fingerprints()
    }

    /// Replaces the cluster token for all subsequent calls. Returns `false` if the token is unchanged.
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

    /// Waits until `condition` holds. Unlike [`Self::changes`], this sees every counter, at the cost of
    /// a wakeup for each applied batch. Cancel-safe.
    pub async fn wait_for_changes(&self, condition: impl Fn(&Changes) -> bool) {
        let changes = self.changes();
        let mut applied = self.parts.core.store.applied();
        // The store publishes the counters before the index, and lives as long as this handle.
        drop(applied.wait_for(|_| condition(&changes.borrow())).await);
    }

    /// Returns a tap that reports which rows are written on this node.
    pub fn tap(&self, depth: KeyDepth) -> Tap {
        Tap::new(self.parts.core.store.clone(), depth)
    }

    /// This node's ID.
    pub fn node_id(&self) -> NodeId {
        self.parts.core.node_id()
    }

    /// The cluster ID; `None` until this node belongs to a cluster.
    pub fn cluster_id(&self) -> Option<[u8; 16]> {
        self.parts.core.cluster_id()
    }

    /// This node's own status. Never waits for other nodes.
    pub fn local_status(&self) -> NodeStatus {
        status::local_status(&self.parts.core)
    }

    /// Queries all members for their status in parallel. A member that doesn't respond within `timeout`
    /// is reported as `Down`. Cancel-safe.
    pub async fn members(&self, timeout: Duration) -> Vec<NodeStatus> {
        status::members(&self.parts.core, timeout).await
    }

    /// Returns the cluster's version as applied on this node. Commands up to that version may be
    /// proposed.
    ///
    /// The version never decreases. Leader work that requires a newer version waits; see
    /// `peat_gateway_state::command::version`.
    pub fn cluster_version(&self) -> u16 {
        self.parts.versions().cluster_version()
    }

    /// Waits while this node's state is that of an earlier release, which the leader has yet to migrate. Cancel-safe.
    pub async fn wait_for_migration(&self) {
        crate::node::floor::wait(&self.parts.core).await;
    }

    /// Returns the highest version that all members support, for a new cluster's initial settings.
    /// Cancel-safe.
    ///
    /// # Errors
    /// A member didn't respond in time.
    pub async fn max_common_version(&self, timeout: Duration) -> Result<u16, CommonVersionError> {
        self.parts.versions().max_common_version(timeout).await
    }

    /// Describes the pending upgrade, given the result of [`Handle::members`]. Returns `None` if no
    /// build is newer than the cluster.
    pub fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade> {
        self.parts.versions().upgrade(members)
    }

    /// Raises the cluster version to the highest that every member supports, forwarding the request to the
    /// leader if necessary. Rolling back to an older build is impossible afterward.
    ///
    /// A member that is down blocks the upgrade unless it is listed in `without`, which declares that it is
    /// permanently lost or certain to return with a newer build.
    ///
    /// Dropping the future leaves the outcome unknown.
    ///
    /// # Errors
    /// See [`RaiseError`]. Retrying is always safe.
    pub async fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> Result<VersionRaised, RaiseError> {
        self.parts.upgrader().raise_version(actor, without, timeout).await
    }

    /// Changes the cluster membership or transfers leadership, forwarding the request to the leader if
    /// necessary. `expected` is the log index of the membership that the request is based on.
    ///
    /// Dropping the future leaves the outcome unknown, because the leader keeps processing a request that it
    /// has received.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn change_members(
        &self,
        command: MembershipCommand,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> Result<MembershipChanged, MembershipError> {
        let request = Request { operation: Operation::Operator(command), actor, expected };
        self.parts.membership_router().change_members(request, timeout).await
    }

    /// Returns the membership's log index, whether a change is in progress, and the removed nodes,
    /// from local state.
    pub fn membership(&self) -> MembershipView {
        membership_view(&self.parts.core)
    }

    /// Returns the member names from local state, without calling another node.
    pub fn member_names(&self) -> Vec<String> {
        self.parts.core.membership().nodes().map(|(_, member)| member.name.clone()).collect()
    }

    /// Returns the voters' names from local state, without calling another node.
    pub fn voter_names(&self) -> Vec<String> {
        let membership = self.parts.core.membership();
        let voters = membership.membership().voter_ids();
        voters.filter_map(|id| Some(membership.membership().get_node(&id)?.name.clone())).collect()
    }

    /// Returns the actor that the audit log records for requests that this node initiates itself.
    pub fn own_actor(&self) -> Actor {
        self.parts.core.own_actor()
    }

    /// Bootstraps the cluster that a waiting node's configuration describes, from either its initial members
    /// or this node alone.
    ///
    /// Dropping the future stops the attempt but doesn't undo completed steps: nodes that have
    /// stored the cluster ID keep it.
    ///
    /// # Errors
    /// Rejected if this node already belongs to a cluster; unavailable if other nodes are still missing.
    pub async fn bootstrap(&self, timeout: Duration) -> Result<(), MembershipError> {
        self.parts.bootstrapper().bootstrap_on_request(timeout).await
    }

    /// Sends a join request for this waiting node to the members at these addresses, and waits until log
    /// replication starts.
    ///
    /// Dropping the future stops the requests. This node may already be bound to that cluster, and
    /// the leader may still add it.
    ///
    /// # Errors
    /// Rejected if this node already belongs to a cluster; unavailable if no member admits it.
    pub async fn join(
        &self,
        addresses: &[String],
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        self.parts.bootstrapper().join_on_request(addresses, timeout).await
    }

    /// Returns the leader's ID from local state, which may be stale; `None` if no leader is
    /// known.
    pub fn leader(&self) -> Option<NodeId> {
        self.parts.core.leader()
    }

    /// Returns the time since this node last heard from a leader, or as the leader from a quorum.
    pub fn leader_age(&self) -> Option<Duration> {
        self.parts.core.leader_age()
    }

    /// Checks that this node is ready to serve: its disk and data are healthy, it has recovered, it has heard
    /// from a leader within three election timeouts, and its apply lag is within the limit. An orchestrated
    /// node must also be a voter.
    ///
    /// # Errors
    /// What the node is still waiting for.
    pub fn check_readiness(&self) -> Result<(), ReadinessError> {
        self.parts.check_readiness()
    }

    /// Returns the members' IDs and peer addresses from local state, without calling another node.
    pub fn peer_addresses(&self) -> Vec<(NodeId, String)> {
        let membership = self.parts.core.membership();
        membership.nodes().map(|(id, member)| (NodeId(*id), member.peer_address.clone())).collect()
    }

    /// Returns the member IDs and names known to this node.
    pub fn named_members(&self) -> Vec<(NodeId, String)> {
        self.parts
            .core
            .membership()
            .nodes()
            .map(|(id, member)| (NodeId(*id), member.name.clone()))
            .collect()
    }

    /// Registers this node's handler for [`Handle::query_members`] queries. The node holds a weak reference, so the
    /// caller must keep `handler` alive. Only the first call has an effect.
    pub fn set_query_handler(&self, handler: &Arc<dyn PeerQueryHandler>) {
        self.parts.peer_queries.set_handler(handler);
    }

    /// Sends a query to the [`PeerQueryHandler`] of every member in parallel, including this node. Requires neither
    /// a leader nor a quorum.
    ///
    /// Dropping the future discards the responses; a handler that has already started runs to completion.
    pub async fn query_members(&self, query: &str, timeout: Duration) -> Vec<MemberResponse> {
        self.parts.peer_queries.query_all(&self.parts.core, query, timeout).await
    }

    /// Like [`Handle::query_members`], but queries only the node that this node considers the leader. Returns
    /// `None` if there is no such node or it doesn't respond.
    pub async fn query_leader(&self, query: &str, timeout: Duration) -> Option<String> {
        self.parts.peer_queries.query_leader(&self.parts.core, query, timeout).await
    }

    /// Sends a query to one member. Returns `None` if it isn't a member or doesn't respond.
    pub async fn query_member(&self, id: NodeId, query: &str, timeout: Duration) -> Option<String> {
        self.parts.peer_queries.query_one(&self.parts.core, id, query, timeout).await
    }
}

/// What the gateway's other crates need to know about this node's disk and clock.
impl Handle {
    /// Returns the highest log index that this node's disk had at startup, whether or not it was committed.
    pub fn index_at_startup(&self) -> u64 {
        self.parts.index_at_startup
    }

    /// Returns the Unix time in ms by which old data is removed. It stands still while a jump of the clock is unresolved.
    pub fn retention_time(&self) -> u64 {
        self.parts.core.jumps.retention_time(&self.local_view())
    }

    /// Returns by how many ms the wall clock is ahead of [`Handle::retention_time`], which is 0 unless it has jumped.
    pub fn clock_lead_ms(&self) -> u64 {
        let wall_ms = self.parts.core.clocks.now_ms();
        wall_ms.saturating_sub(self.retention_time())
    }
}

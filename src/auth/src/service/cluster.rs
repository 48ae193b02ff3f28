//! The service's interface to a node. Allows testing the service without consensus.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_cluster::{
    Alarm, Changes, Committed, Consistency, Handle, KeyDepth, LivenessError, MemberResponse,
    MembershipChanged, MembershipCommand, MembershipError, MembershipView, NodeHealth, NodeStatus,
    ProposeError, RaiseError, ReadIndexError, ReadinessError, Tap, Upgrade, VersionRaised,
};
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::{Problem, ProblemKind};
use peat_gateway_state::ids::{NodeId, OrgId};
use peat_gateway_state::{Actor, Envelope, Reader, query};
use tokio::sync::watch;

pub use peat_gateway_backup::WriteSnapshot;

/// Timeout for a proposal, after which its outcome is unknown.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a read waits for its index before failing as unavailable.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A view of the state at one log index. Prevents the deletion of old rows, so drop it promptly.
pub struct Snapshot {
    reader: Box<dyn Reader + Send>,
    index: u64,
}

impl Snapshot {
    /// Wraps a reader and the index that it reflects.
    pub fn new(reader: Box<dyn Reader + Send>, index: u64) -> Self {
        Self { reader, index }
    }

    /// Returns the rows as of the snapshot's index, for queries.
    pub fn reader(&self) -> &dyn Reader {
        self.reader.as_ref()
    }

    /// Returns the log index that the rows reflect.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Runs a read on a blocking thread. Use it for reads that would otherwise delay other requests.
    pub async fn read_long<T: Send + 'static>(
        self,
        read: impl FnOnce(&dyn Reader) -> Result<T, super::Error> + Send + 'static,
    ) -> Result<super::Reply<T>, super::Error> {
        let index = self.index;
        let reading = spawn_blocking(move || read(self.reader()));
        Ok(super::Reply { value: reading.await.map_err(super::Error::internal)??, index })
    }
}

/// A snapshot of this node's state that is ready to be written.
pub struct SnapshotSource {
    /// The log index that the snapshot reflects.
    pub index: u64,
    /// Writes the snapshot. Blocks until the receiver has consumed it, and prevents the deletion of old
    /// rows in the meantime.
    pub write: WriteSnapshot,
}

/// A failed liveness or readiness check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProbeError {
    /// The process is stuck.
    #[error(transparent)]
    Liveness(#[from] LivenessError),
    /// The node isn't ready to serve.
    #[error(transparent)]
    Readiness(#[from] ReadinessError),
    /// The node can't read its state.
    #[error("{0}")]
    Unreadable(String),
}

/// The node operations that the service needs. See [`Handle`] for their guarantees.
pub trait Cluster: Send + Sync + 'static {
    /// Proposes a client's command.
    fn propose<'a>(
        &'a self,
        envelope: &'a Envelope,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Committed, ProposeError>>;

    /// Returns a view with the requested consistency.
    fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Snapshot, ReadIndexError>>;

    /// Returns a snapshot of a view with the requested consistency.
    fn snapshot(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>>;

    /// Like [`Cluster::snapshot`], for a client that supports cluster versions up to `_version_max`.
    fn snapshot_for(
        &self,
        _version_max: u16,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>> {
        self.snapshot(consistency, timeout)
    }

    /// Returns the snapshot that carries a stopped organization, as of `_min_index` or later; `None` if there is no store.
    fn snapshot_of(
        &self,
        _org: OrgId,
        _min_index: u64,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<Option<SnapshotSource>, ReadIndexError>> {
        std::future::ready(Ok(None)).boxed()
    }

    /// Subscribes to the counters that advance when this node applies entries.
    fn changes(&self) -> watch::Receiver<Changes>;

    /// Returns a feed of the rows written on this node, or `None` if there is no store.
    fn tap(&self, _depth: KeyDepth) -> Option<Tap> {
        None
    }

    /// Returns the members' IDs and peer addresses without contacting them.
    fn peer_addresses(&self) -> Vec<(NodeId, String)> {
        Vec::new()
    }

    /// Returns the members' IDs and names without contacting them.
    fn named_members(&self) -> Vec<(NodeId, String)> {
        Vec::new()
    }

    /// Queries every member for its local state.
    fn query_members<'a>(
        &'a self,
        _query: &'a str,
        _timeout: Duration,
    ) -> BoxFuture<'a, Vec<MemberResponse>> {
        std::future::ready(Vec::new()).boxed()
    }

    /// Queries the leader for its local state. Returns `None` if no leader is known or it doesn't respond.
    fn query_leader<'a>(
        &'a self,
        query: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<String>> {
        let leader = self.leader();
        let of_leader = move |members: Vec<MemberResponse>| {
            members.into_iter().find(|member| Some(member.node_id) == leader)?.answer.ok()
        };
        self.query_members(query, timeout).map(of_leader).boxed()
    }

    /// Queries one member for its local state. Returns `None` if it doesn't respond.
    fn query_member<'a>(
        &'a self,
        _id: NodeId,
        _query: &'a str,
        _timeout: Duration,
    ) -> BoxFuture<'a, Option<String>> {
        std::future::ready(None).boxed()
    }

    /// Returns the ID of the node that the service runs on.
    fn node_id(&self) -> NodeId;

    /// Returns the cluster ID.
    fn cluster_id(&self) -> Option<[u8; 16]>;

    /// Returns this node's status.
    fn local_status(&self) -> NodeStatus;

    /// Returns the status of every member.
    fn members(&self, timeout: Duration) -> BoxFuture<'_, Vec<NodeStatus>>;

    /// Returns the cluster version as applied on this node.
    fn cluster_version(&self) -> u16;

    /// Returns the unfinished upgrade, if any, based on these members' versions.
    fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade>;

    /// Raises the cluster version.
    fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<VersionRaised, RaiseError>>;

    /// Changes the cluster membership or transfers leadership.
    fn change_members(
        &self,
        order: MembershipCommand,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<MembershipChanged, MembershipError>>;

    /// Returns this node's view of the membership.
    fn membership(&self) -> MembershipView;

    /// Bootstraps the cluster described by this waiting node's configuration.
    fn bootstrap(&self, timeout: Duration) -> BoxFuture<'_, Result<(), MembershipError>>;

    /// Like [`Cluster::bootstrap`], with an operator's consent to a cluster beside the `ignored` ones.
    fn bootstrap_ignoring<'a>(
        &'a self,
        _ignored: &'a [String],
        timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        self.bootstrap(timeout)
    }

    /// Sends a join request for this waiting node to the members at these addresses.
    fn join<'a>(
        &'a self,
        addresses: &'a [String],
        timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>>;

    /// Returns the leader known to this node.
    fn leader(&self) -> Option<NodeId>;

    /// Checks liveness. The error names the component that is stuck.
    fn check_liveness(&self) -> Result<(), ProbeError> {
        Ok(())
    }

    /// Returns the results of this node's disk and data checks.
    fn health(&self) -> NodeHealth {
        NodeHealth::default()
    }

    /// Returns this node's alarms as problems.
    fn alarm_problems(&self) -> Vec<Problem> {
        let problem = |Alarm { code, detail }| Problem::new(ProblemKind::ALARM, detail).about(code);
        self.health().alarms.into_iter().map(problem).collect()
    }

    /// Checks readiness. The error describes what the node is waiting for.
    fn check_readiness(&self) -> Result<(), ProbeError>;
}

impl Cluster for Handle {
    fn propose<'a>(
        &'a self,
        envelope: &'a Envelope,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Committed, ProposeError>> {
        Handle::propose(self, envelope, timeout).boxed()
    }

    fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Snapshot, ReadIndexError>> {
        async move {
            let view = Handle::read(self, consistency, timeout).await?;
            let index = view.applied_index();
            Ok(Snapshot::new(Box::new(view), index))
        }
        .boxed()
    }

    fn snapshot(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>> {
        self.snapshot_for(u16::MAX, consistency, timeout)
    }

    fn snapshot_for(
        &self,
        version_max: u16,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>> {
        async move {
            let view = Handle::read(self, consistency, timeout).await?;
            let handle = self.clone();
            let index = view.applied_index();
            let write: WriteSnapshot =
                Box::new(move |to| handle.write_snapshot_for(&view, version_max, to));
            Ok(SnapshotSource { index, write })
        }
        .boxed()
    }

    fn snapshot_of(
        &self,
        org: OrgId,
        min_index: u64,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Option<SnapshotSource>, ReadIndexError>> {
        async move {
            let consistency = Consistency { stale: true, min_index, ..Consistency::default() };
            let view = Handle::read(self, consistency, timeout).await?;
            let handle = self.clone();
            let index = view.applied_index();
            Ok(Some(SnapshotSource {
                index,
                write: Box::new(move |to| handle.write_organization(&view, &org, to)),
            }))
        }
        .boxed()
    }

    fn changes(&self) -> watch::Receiver<Changes> {
        Handle::changes(self)
    }

    fn tap(&self, depth: KeyDepth) -> Option<Tap> {
        Some(Handle::tap(self, depth))
    }

    fn named_members(&self) -> Vec<(NodeId, String)> {
        Handle::named_members(self)
    }

    fn peer_addresses(&self) -> Vec<(NodeId, String)> {
        Handle::peer_addresses(self)
    }

    fn query_members<'a>(
        &'a self,
        query: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Vec<MemberResponse>> {
        Handle::query_members(self, query, timeout).boxed()
    }

    fn query_leader<'a>(
        &'a self,
        query: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<String>> {
        Handle::query_leader(self, query, timeout).boxed()
    }

    fn query_member<'a>(
        &'a self,
        id: NodeId,
        query: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<String>> {
        Handle::query_member(self, id, query, timeout).boxed()
    }

    fn node_id(&self) -> NodeId {
        Handle::node_id(self)
    }

    fn cluster_id(&self) -> Option<[u8; 16]> {
        Handle::cluster_id(self)
    }

    fn local_status(&self) -> NodeStatus {
        Handle::local_status(self)
    }

    fn members(&self, timeout: Duration) -> BoxFuture<'_, Vec<NodeStatus>> {
        Handle::members(self, timeout).boxed()
    }

    fn cluster_version(&self) -> u16 {
        Handle::cluster_version(self)
    }

    fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade> {
        Handle::upgrade(self, members)
    }

    fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<VersionRaised, RaiseError>> {
        Handle::raise_version(self, actor, without, timeout).boxed()
    }

    fn change_members(
        &self,
        order: MembershipCommand,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<MembershipChanged, MembershipError>> {
        Handle::change_members(self, order, actor, expected, timeout).boxed()
    }

    fn membership(&self) -> MembershipView {
        Handle::membership(self)
    }

    fn bootstrap(&self, timeout: Duration) -> BoxFuture<'_, Result<(), MembershipError>> {
        Handle::bootstrap(self, timeout).boxed()
    }

    fn bootstrap_ignoring<'a>(
        &'a self,
        ignored: &'a [String],
        timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        Handle::bootstrap_ignoring(self, ignored, timeout).boxed()
    }

    fn join<'a>(
        &'a self,
        addresses: &'a [String],
        timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        Handle::join(self, addresses, timeout).boxed()
    }

    fn leader(&self) -> Option<NodeId> {
        Handle::leader(self)
    }

    fn check_liveness(&self) -> Result<(), ProbeError> {
        Ok(Handle::check_liveness(self)?)
    }

    fn health(&self) -> NodeHealth {
        Handle::health(self)
    }

    fn alarm_problems(&self) -> Vec<Problem> {
        Handle::alarm_problems(self)
    }

    fn check_readiness(&self) -> Result<(), ProbeError> {
        Handle::check_readiness(self)?;
        // Consensus works before a new cluster has its settings, but every write fails.
        match query::is_initialized(&self.local_view()) {
            Ok(true) => Ok(()),
            Ok(false) => Err(ReadinessError::Bootstrapping {
                waiting_for: "the leader hasn't written the cluster's initial settings yet; if this lasts, check its \
                              key provider"
                    .to_owned(),
            }
            .into()),
            Err(error) => Err(ProbeError::Unreadable(chain(&error))),
        }
    }
}

//! The service's interface to a node, which lets use cases be tested without consensus.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_cluster::{
    Changes, Committed, Consistency, Handle, KeyDepth, MemberAnswer, MembershipChanged,
    MembershipError, MembershipOrder, MembershipView, NodeHealth, NodeStatus, ProposeError,
    RaiseError, Raised, ReadIndexError, Tap, Upgrade,
};
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{Actor, Envelope, Reader};
use tokio::sync::watch;

pub use crate::backup::WriteSnapshot;

/// A view of the state at one index. Holds back the deletion of old rows: drop it soon.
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

    /// Reads on a blocking thread, for work that would hold up other requests.
    pub(super) async fn read_long<T: Send + 'static>(
        self,
        read: impl FnOnce(&dyn Reader) -> Result<T, super::Error> + Send + 'static,
    ) -> Result<super::Reply<T>, super::Error> {
        let index = self.index;
        let reading = tokio::task::spawn_blocking(move || read(self.reader()));
        Ok(super::Reply { value: reading.await.map_err(super::Error::internal)??, index })
    }
}

/// A snapshot of this node's state, before it is written.
pub struct SnapshotSource {
    /// The log index that the snapshot reflects.
    pub index: u64,
    /// Writes the snapshot; blocks for as long as the reader takes, and holds back the deletion of
    /// old rows.
    pub write: WriteSnapshot,
}

/// The operations of a node that use cases need. [`Handle`] documents their promises.
pub trait Cluster: Send + Sync + 'static {
    /// Proposes a client's command.
    fn propose<'a>(
        &'a self,
        envelope: &'a Envelope,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Committed, ProposeError>>;

    /// Returns a view that is as new as asked.
    fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Snapshot, ReadIndexError>>;

    /// Returns a snapshot of a view that is as new as asked.
    fn snapshot(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>>;

    /// Subscribes to the counters that move when this node applies entries.
    fn changes(&self) -> watch::Receiver<Changes>;

    /// Returns a tap on the rows that are written here; `None` without a store.
    fn tap(&self, _depth: KeyDepth) -> Option<Tap> {
        None
    }

    /// Returns the members' ids and names without asking them.
    fn named_members(&self) -> Vec<(NodeId, String)> {
        Vec::new()
    }

    /// Asks all members a question about themselves.
    fn survey<'a>(
        &'a self,
        _question: &'a str,
        _timeout: Duration,
    ) -> BoxFuture<'a, Vec<MemberAnswer>> {
        std::future::ready(Vec::new()).boxed()
    }

    /// Returns the id of the node that the service runs on.
    fn node_id(&self) -> NodeId;

    /// The cluster's id.
    fn cluster_id(&self) -> Option<[u8; 16]>;

    /// This node's own status.
    fn local_status(&self) -> NodeStatus;

    /// All members' status.
    fn members(&self, timeout: Duration) -> BoxFuture<'_, Vec<NodeStatus>>;

    /// The cluster's version, as applied here.
    fn cluster_version(&self) -> u16;

    /// Returns the unfinished upgrade that these members' versions show, if any.
    fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade>;

    /// Raises the cluster's version.
    fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Raised, RaiseError>>;

    /// Changes the cluster's members, or hands leadership on.
    fn change_members(
        &self,
        order: MembershipOrder,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<MembershipChanged, MembershipError>>;

    /// The members as this node knows them.
    fn membership(&self) -> MembershipView;

    /// Founds the cluster that a waiting node's configuration describes.
    fn found(&self, timeout: Duration) -> BoxFuture<'_, Result<(), MembershipError>>;

    /// Asks the members at these addresses to add this waiting node.
    fn join<'a>(
        &'a self,
        addresses: &'a [String],
        timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>>;

    /// The leader as this node knows it.
    fn leader(&self) -> Option<NodeId>;

    /// Succeeds while this process works; the error names the part that is stuck.
    fn alive(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns the results of this node's checks of its disk and data.
    fn health(&self) -> NodeHealth {
        NodeHealth::default()
    }

    /// Succeeds if this node is ready to serve; the error gives the reason for waiting.
    fn ready(&self) -> Result<(), String>;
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
        async move {
            let view = Handle::read(self, consistency, timeout).await?;
            let handle = self.clone();
            let index = view.applied_index();
            let write: WriteSnapshot = Box::new(move |to| handle.write_snapshot(&view, to));
            Ok(SnapshotSource { index, write })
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

    fn survey<'a>(
        &'a self,
        question: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Vec<MemberAnswer>> {
        Handle::survey(self, question, timeout).boxed()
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
    ) -> BoxFuture<'_, Result<Raised, RaiseError>> {
        Handle::raise_version(self, actor, without, timeout).boxed()
    }

    fn change_members(
        &self,
        order: MembershipOrder,
        actor: Actor,
        expected: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<MembershipChanged, MembershipError>> {
        Handle::change_members(self, order, actor, expected, timeout).boxed()
    }

    fn membership(&self) -> MembershipView {
        Handle::membership(self)
    }

    fn found(&self, timeout: Duration) -> BoxFuture<'_, Result<(), MembershipError>> {
        Handle::found(self, timeout).boxed()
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

    fn alive(&self) -> Result<(), String> {
        Handle::alive(self)
    }

    fn health(&self) -> NodeHealth {
        Handle::health(self)
    }

    fn ready(&self) -> Result<(), String> {
        Handle::ready(self)
    }
}

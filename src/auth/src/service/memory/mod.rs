//! An in-memory single-node cluster for tests. Runs the real `apply` on a map, without consensus.

#![allow(clippy::unwrap_used, reason = "only tests use this module")]

mod backup;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::service::cluster::ProbeError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_cluster::backup::SnapshotError;
use peat_gateway_cluster::{
    Changes, Committed, Consistency, MembershipChanged, MembershipCommand, MembershipError,
    MembershipView, NodeStatus, NodeVersions, ProposeError, RaiseError, ReadIndexError,
    ReadinessError, Role, Upgrade, VersionRaised,
};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::{Effects, Overlay};
use peat_gateway_state::command::{ClaimEpoch, Fence, InitializeCluster};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::{Epoch, NodeId};
use peat_gateway_state::query::recovery_records;
use peat_gateway_state::record::{ClusterSettings, RecoveryFact, RecoveryRecord};
use peat_gateway_state::{
    Actor, Command, EntryPosition, Envelope, MemoryRows, Outcome, ReadError, Reader, Rejection,
    RejectionKind, Space, VERSION, apply, codec,
};
use tokio::sync::watch;

use super::cluster::{Cluster, Snapshot, SnapshotSource, WriteSnapshot};

const TERM: u64 = 1;
const NODE: NodeId = NodeId(7);
/// Placeholder bytes for a snapshot, since only the store writes real snapshots.
pub static SNAPSHOT_BYTES: [u8; 3_000_000] = [7; 3_000_000];

#[derive(Clone, Default)]
struct State {
    rows: MemoryRows,
    hash: StateHash,
    index: u64,
    /// The commands that have succeeded.
    applied: Vec<Command>,
}

impl State {
    /// Runs `work` on an overlay, and stores what it has changed.
    fn write<T>(&mut self, work: impl FnOnce(&mut Overlay<'_>) -> T) -> T {
        let mut overlay = Overlay::new(&self.rows);
        let result = work(&mut overlay);
        let changes = overlay.finish(&mut self.hash);
        self.rows.write(changes);
        result
    }
}

/// A cluster that applies each proposal immediately and can simulate lost responses.
pub struct Memory {
    state: Mutex<State>,
    changes: watch::Sender<Changes>,
    fence: Fence,
    /// While set, proposals are applied but return an unknown outcome.
    pub loses_responses: AtomicBool,
    /// While set, proposals and linearizable reads fail.
    pub has_no_leader: AtomicBool,
    /// While set, proposals fail because the disk is full.
    pub has_no_space: AtomicBool,
    /// The number of reads for which a real node would have contacted the leader.
    pub linearizable_reads: AtomicU64,
    /// The number of rows that reads have looked up or visited.
    pub rows_read: Arc<AtomicU64>,
}

/// A view that counts the rows that are read.
struct CountedRows {
    rows: MemoryRows,
    count: Arc<AtomicU64>,
}

impl Reader for CountedRows {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.rows.look(space, key, see)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        self.rows.scan(space, start, end, reverse, &mut |key, value| {
            self.count.fetch_add(1, Ordering::Relaxed);
            visit(key, value)
        })
    }
}

impl Memory {
    /// Starts an initialized cluster.
    pub fn start() -> Self {
        Self::start_with(Vec::new())
    }

    /// Starts an initialized cluster with the given key check.
    pub fn start_with(key_check: Vec<u8>) -> Self {
        let memory = Self::with_state(State::default());
        let settings = ClusterSettings {
            cluster_id: [1; 16],
            seal_domain: [2; 16],
            version: VERSION,
            idempotency_retention_ms: 3_600_000,
            journal_retention_ms: 0,
            key_check,
            upgrade: None,
        };
        memory.lead(Command::InitializeCluster(InitializeCluster { term: TERM, settings }));
        memory.elected()
    }

    fn with_state(state: State) -> Self {
        Self {
            changes: watch::Sender::new(Changes { applied: state.index, ..Changes::default() }),
            state: Mutex::new(state),
            fence: Fence { term: TERM, epoch: None },
            loses_responses: AtomicBool::new(false),
            has_no_leader: AtomicBool::new(false),
            has_no_space: AtomicBool::new(false),
            linearizable_reads: AtomicU64::new(0),
            rows_read: Arc::default(),
        }
    }

    fn elected(mut self) -> Self {
        let claimed = self.lead(Command::ClaimEpoch(ClaimEpoch { term: TERM, node: NODE }));
        let Outcome::EpochClaimed(epoch) = claimed else { panic!("{claimed:?}") };
        self.fence.epoch = Some(Epoch(epoch.0));
        self
    }

    /// Returns the fence for commands proposed by leader tasks.
    pub fn fence(&self) -> Fence {
        self.fence
    }

    /// Applies a command as a leader task.
    pub fn lead(&self, command: Command) -> Outcome {
        let principal = format!("node:{NODE}");
        let actor =
            Actor { principal, source: String::new(), request_id: String::new(), method: None };
        self.apply(&Envelope::new(actor, command)).outcome
    }

    /// Writes a row directly, bypassing `apply`, as someone with disk access could.
    pub fn put_back(&self, space: Space, key: Vec<u8>, value: Vec<u8>) {
        self.state.lock().unwrap().rows.insert((space, key), value);
    }

    fn apply(&self, envelope: &Envelope) -> Committed {
        let mut state = self.state.lock().unwrap();
        let state = &mut *state;
        state.index += 1;
        let position = EntryPosition { index: state.index, term: TERM, time_ms: unix_ms() };
        let records = recovery_records(&state.rows).unwrap();
        let applied = state.write(|rows| apply(rows, &position, &codec::encode(envelope))).unwrap();
        assert_wakes_recovery_log(&records, &state.rows, applied.effects);
        if !matches!(applied.outcome, Outcome::Rejected(_)) {
            state.applied.push(envelope.command.clone());
        }
        let index = state.index;
        self.changes.send_modify(|changes| {
            changes.applied = index;
            if applied.effects.journal {
                changes.journal = index;
            }
        });
        Committed { outcome: applied.outcome, index: applied.index, applied_index: index }
    }
}

/// Checks that an entry which adds a record to the recovery log has one of the effects that its writer waits for.
fn assert_wakes_recovery_log(before: &[RecoveryRecord], after: &MemoryRows, effects: Effects) {
    if effects.formations || effects.revocations || effects.settings {
        return;
    }
    // A renewal of a reissued certificate can wait, because the one in the log still admits its device.
    let is_urgent = |record: &RecoveryRecord| !matches!(record.fact, RecoveryFact::Reissue(_));
    let added = recovery_records(after).unwrap().into_iter().filter(|one| !before.contains(one));
    assert_eq!(added.filter(is_urgent).collect::<Vec<_>>(), [], "nothing wakes the recovery log");
}

impl Cluster for Memory {
    fn propose<'a>(
        &'a self,
        envelope: &'a Envelope,
        _timeout: Duration,
    ) -> BoxFuture<'a, Result<Committed, ProposeError>> {
        async move {
            if self.has_no_leader.load(Ordering::Relaxed) {
                return Err(ProposeError::Unavailable("no leader is known".to_owned()));
            }
            if self.has_no_space.load(Ordering::Relaxed) {
                return Err(ProposeError::NoSpace("the disk is full".to_owned()));
            }
            let committed = self.apply(envelope);
            if self.loses_responses.load(Ordering::Relaxed) {
                return Err(ProposeError::Unknown("the connection was lost".to_owned()));
            }
            Ok(committed)
        }
        .boxed()
    }

    fn read(
        &self,
        consistency: Consistency,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<Snapshot, ReadIndexError>> {
        async move {
            if self.has_no_leader.load(Ordering::Relaxed) && !consistency.stale {
                return Err(ReadIndexError::Unavailable("no leader is known".to_owned()));
            }
            self.linearizable_reads.fetch_add(u64::from(!consistency.stale), Ordering::Relaxed);
            let state = self.state.lock().unwrap();
            if state.index < consistency.min_index {
                let applied = state.index;
                let demanded = consistency.min_index;
                return Err(ReadIndexError::Behind { applied, demanded });
            }
            let view = CountedRows { rows: state.rows.clone(), count: Arc::clone(&self.rows_read) };
            Ok(Snapshot::new(Box::new(view), state.index))
        }
        .boxed()
    }

    fn snapshot(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<SnapshotSource, ReadIndexError>> {
        async move {
            let index = self.read(consistency, timeout).await?.index();
            let fails = self.loses_responses.load(Ordering::Relaxed);
            let write: WriteSnapshot = Box::new(move |to| {
                let failed = |error: std::io::Error| SnapshotError::Failed(error.to_string());
                to.write_all(&SNAPSHOT_BYTES).map_err(failed)?;
                if fails {
                    return Err(SnapshotError::Failed("the disk failed".to_owned()));
                }
                to.flush().map_err(failed)
            });
            Ok(SnapshotSource { index, write })
        }
        .boxed()
    }

    fn changes(&self) -> watch::Receiver<Changes> {
        self.changes.subscribe()
    }

    fn node_id(&self) -> NodeId {
        NODE
    }

    fn cluster_id(&self) -> Option<[u8; 16]> {
        Some([1; 16])
    }

    fn local_status(&self) -> NodeStatus {
        let state = self.state.lock().unwrap();
        NodeStatus {
            node_id: NODE,
            name: "memory".to_owned(),
            http_address: "http://127.0.0.1:8080".to_owned(),
            peer_address: "127.0.0.1:7000".to_owned(),
            role: Role::Leader,
            voter: true,
            reachable: true,
            matched_index: Some(state.index),
            lag: Some(0),
            last_contact_ms: None,
            problem: None,
            term: TERM,
            applied_index: state.index,
            last_log_index: state.index,
            needs_space: false,
            state_hash: Some(state.hash.digest()),
            build_version: "test".to_owned(),
            versions: Some(NodeVersions { min: 1, max: VERSION, agrees_in: Duration::ZERO }),
            alarms: Vec::new(),
        }
    }

    fn members(&self, _timeout: Duration) -> BoxFuture<'_, Vec<NodeStatus>> {
        async move { vec![self.local_status()] }.boxed()
    }

    fn cluster_version(&self) -> u16 {
        VERSION
    }

    fn upgrade(&self, _members: &[NodeStatus]) -> Option<Upgrade> {
        None
    }

    fn raise_version(
        &self,
        _actor: Actor,
        _without: Vec<NodeId>,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<VersionRaised, RaiseError>> {
        let raised = if self.has_no_leader.load(Ordering::Relaxed) {
            Err(RaiseError::Unavailable("no leader is known".to_owned()))
        } else {
            let applied_index = self.state.lock().unwrap().index;
            Ok(VersionRaised { from: VERSION, to: VERSION, applied_index })
        };
        async move { raised }.boxed()
    }

    /// Checks the precondition as a leader would, but doesn't change the membership.
    fn change_members(
        &self,
        order: MembershipCommand,
        _actor: Actor,
        expected: Option<u64>,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<MembershipChanged, MembershipError>> {
        async move {
            let index = self.membership().index;
            if expected.is_some_and(|expected| expected != index) {
                return Err(MembershipError::Rejected(Rejection::new(
                    RejectionKind::PreconditionFailed,
                    "precondition_failed",
                    "the membership has changed",
                )));
            }
            let node = match order {
                MembershipCommand::Add { .. } => NodeId(8),
                MembershipCommand::Promote { node, .. }
                | MembershipCommand::Remove { node, .. } => node,
                MembershipCommand::Transfer { to } => to.unwrap_or(NODE),
            };
            Ok(MembershipChanged { membership: index + 1, node, index: index + 1 })
        }
        .boxed()
    }

    fn membership(&self) -> MembershipView {
        MembershipView { index: 1, joint: false, removed: Vec::new() }
    }

    fn bootstrap(&self, _timeout: Duration) -> BoxFuture<'_, Result<(), MembershipError>> {
        async { Ok(()) }.boxed()
    }

    fn join<'a>(
        &'a self,
        _addresses: &'a [String],
        _timeout: Duration,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        async { Ok(()) }.boxed()
    }

    fn leader(&self) -> Option<NodeId> {
        (!self.has_no_leader.load(Ordering::Relaxed)).then_some(NODE)
    }

    fn check_readiness(&self) -> Result<(), ProbeError> {
        if self.has_no_leader.load(Ordering::Relaxed) {
            Err(ReadinessError::NoLeaderContact.into())
        } else {
            Ok(())
        }
    }
}

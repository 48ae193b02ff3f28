//! The replicated state as use cases see it: consistent reads and proposals.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{Changes, Consistency, KeyDepth, NodeStatus, Tap};
use peat_gateway_crypto::sha256;
use peat_gateway_state::command::{Guard, Idempotency, Origin};
use peat_gateway_state::ids::{Hash32, NodeId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{DELETION_IN_PROGRESS, is_being_deleted};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, Reader, query};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::service::access_failure::AccessFailure;
use crate::service::cluster::{Cluster, PROPOSAL_TIMEOUT, READ_TIMEOUT, Snapshot};
use crate::service::review::{CredentialChanges, authorize_request};
use crate::service::{Call, Caller, DryRun, Error, Kind, Reply};

/// How long a creation waits for the rows of its predecessor to be removed. After that, the client gets a 503.
const DELETION_WAIT_MAX: Duration = Duration::from_secs(8);
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Reads the state and proposes commands. Cheap to clone.
///
/// It can't change the membership, raise the version or export a snapshot. The resources that do so hold the
/// [`Cluster`] itself.
#[derive(Clone)]
pub struct Store {
    cluster: Arc<dyn Cluster>,
}

impl Store {
    /// Wraps a node.
    pub fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self { cluster }
    }

    /// Returns a view with the consistency that the request specifies.
    pub async fn read(&self, call: &Call) -> Result<Snapshot, Error> {
        self.read_with(call.consistency).await
    }

    /// Returns a view of this node's applied state, however stale.
    pub async fn read_local(&self) -> Result<Snapshot, Error> {
        let consistency = Consistency { stale: true, ..Consistency::default() };
        self.read_with(consistency).await
    }

    /// Returns a view of this node's applied state that includes `min_index`.
    pub async fn read_since(&self, min_index: u64) -> Result<Snapshot, Error> {
        let consistency = Consistency { stale: true, min_index, ..Consistency::default() };
        self.read_with(consistency).await
    }

    /// Returns a linearizable view, for preparing a write.
    pub async fn read_linearizable(&self, min_index: u64) -> Result<Snapshot, Error> {
        let consistency = Consistency { min_index, ..Consistency::default() };
        self.read_with(consistency).await
    }

    /// Returns a view with the given consistency.
    pub async fn read_with(&self, consistency: Consistency) -> Result<Snapshot, Error> {
        Ok(self.cluster.read(consistency, READ_TIMEOUT).await?)
    }

    /// Runs a long read on a blocking thread, with the consistency that the request specifies.
    pub async fn read_blocking<T: Send + 'static>(
        &self,
        call: &Call,
        read: impl FnOnce(&dyn Reader, &Caller) -> Result<T, Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        let snapshot = self.read(call).await?;
        let caller = call.caller.clone();
        snapshot.read_long(move |reader| read(reader, &caller)).await
    }

    /// Proposes a client command, subject to its permission and the two-person rule. A rejection is returned as an
    /// error.
    pub async fn propose(&self, call: &Call, command: Command) -> Result<Reply<Outcome>, Error> {
        self.propose_with_credentials(call, command, CredentialChanges::Unknown).await
    }

    /// Like [`Store::propose`], for a command whose credentials the proposer has compared with the stored ones.
    pub async fn propose_with_credentials(
        &self,
        call: &Call,
        command: Command,
        credentials: CredentialChanges<'_>,
    ) -> Result<Reply<Outcome>, Error> {
        let request = command.describe().request();
        let request = request.ok_or_else(|| Error::internal("only the leader proposes this"))?;
        let needed = authorize_request(&*self.cluster, &call.caller, request, credentials).await?;
        let guard = needed.clone().filter(|needed| !needed.is_demanded_by_apply);
        let guard = guard.map(|needed| Guard { org_id: needed.org_id, action: needed.action });
        let origin = call.caller.origin().map(|origin| Origin { guard, ..origin });
        self.propose_from(call, command, origin).await.map_err(|error| match needed {
            Some(needed) if error.code == code::APPROVAL_REQUIRED => {
                error.with_access(AccessFailure::Unapproved(needed))
            }
            _ => error,
        })
    }

    /// Describes what [`Store::propose`] would do, on a blocking thread. It needs the same permissions and returns the same
    /// rejections, but it doesn't ask for an approval, because its result helps to decide on one.
    pub async fn dry_run<T: Send + 'static>(
        &self,
        call: &Call,
        command: Command,
        describe: impl FnOnce(DryRun<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        let request = command.describe().request();
        let request = request.ok_or_else(|| Error::internal("only the leader proposes this"))?;
        authorize_request(&*self.cluster, &call.caller, request, CredentialChanges::Unknown)
            .await?;
        let envelope = self.envelope(call, command, call.caller.origin());
        let snapshot = self.read(call).await?;
        let index = snapshot.index();
        snapshot.read_long(move |reader| describe(DryRun::new(reader, index, &envelope)?)).await
    }

    /// Wraps a client command, with its origin.
    pub fn envelope(&self, call: &Call, command: Command, origin: Option<Origin>) -> Envelope {
        let envelope = Envelope::new(call.actor(), command);
        match origin {
            Some(origin) => envelope.with_origin(origin),
            None => envelope,
        }
    }

    /// Proposes a client command with the given origin.
    pub async fn propose_from(
        &self,
        call: &Call,
        command: Command,
        origin: Option<Origin>,
    ) -> Result<Reply<Outcome>, Error> {
        let envelope =
            self.envelope(call, command, origin).with_idempotency(call.idempotency.clone());
        self.propose_envelope(&envelope.with_reason(call.reason.clone())).await
    }

    /// Proposes a command with its actor. A rejection is returned as an error.
    pub async fn propose_envelope(&self, envelope: &Envelope) -> Result<Reply<Outcome>, Error> {
        let mut committed = self.cluster.propose(envelope, PROPOSAL_TIMEOUT).await?;
        if matches!(&committed.outcome, Outcome::Rejected(rejection) if rejection.code == DELETION_IN_PROGRESS)
            && let Ok(Ok(())) = timeout(
                DELETION_WAIT_MAX,
                self.wait_for_deletion(&envelope.command, committed.applied_index),
            )
            .await
        {
            committed = self.cluster.propose(envelope, PROPOSAL_TIMEOUT).await?;
        }
        match committed.outcome {
            Outcome::Rejected(rejection) => Err(rejection.into()),
            outcome => Ok(Reply { value: outcome, index: committed.applied_index }),
        }
    }

    /// Waits until the ID that a command was rejected for at `index` is free.
    async fn wait_for_deletion(&self, command: &Command, index: u64) -> Result<(), Error> {
        let (org, app) = match command {
            Command::CreateOrganization(create) => (&create.org_id, None),
            Command::CreateFormation(create) => (&create.org_id, Some(&create.app_id)),
            _ => return Ok(()),
        };
        while is_being_deleted(self.read_since(index).await?.reader(), org, app)? {
            sleep(DELETION_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Proposes a command as this node. Idempotent for the same `batch`.
    pub async fn propose_once(&self, batch: &str, command: Command) -> Result<(), Error> {
        let request_digest = Hash32(sha256::digest(batch.as_bytes()));
        let idempotency = Idempotency { key: batch.to_owned(), request_digest };
        let envelope =
            Envelope::new(self.node_actor(), command).with_idempotency(Some(idempotency));
        self.propose_envelope(&envelope).await.map(drop)
    }

    /// Returns the actor that represents this node in the audit log.
    pub fn node_actor(&self) -> Actor {
        Actor {
            principal: format!("node:{}", self.cluster.node_id()),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    /// Returns the cluster version as applied on this node.
    pub fn cluster_version(&self) -> u16 {
        self.cluster.cluster_version()
    }

    /// Returns the last log index that this node has applied.
    pub fn applied_index(&self) -> u64 {
        self.cluster.changes().borrow().applied
    }

    /// Subscribes to the counters that advance when this node applies entries.
    pub fn changes(&self) -> watch::Receiver<Changes> {
        self.cluster.changes()
    }

    /// Returns a feed of the rows written on this node, or `None` if there is no store.
    pub fn tap(&self, depth: KeyDepth) -> Option<Tap> {
        self.cluster.tap(depth)
    }

    /// Returns this node's ID.
    pub fn node_id(&self) -> NodeId {
        self.cluster.node_id()
    }

    /// Returns the leader known to this node.
    pub fn leader(&self) -> Option<NodeId> {
        self.cluster.leader()
    }

    /// Returns the members' IDs and names without contacting them.
    pub fn named_members(&self) -> Vec<(NodeId, String)> {
        self.cluster.named_members()
    }

    /// Queries one member for its local state. Returns `None` if it doesn't respond.
    pub async fn query_member(&self, id: NodeId, query: &str, timeout: Duration) -> Option<String> {
        self.cluster.query_member(id, query, timeout).await
    }

    /// Returns this node's peer address and those of the other members, without contacting them.
    pub fn peer_addresses(&self) -> (String, Vec<String>) {
        let mut own = String::new();
        let mut others = Vec::new();
        for (id, address) in self.cluster.peer_addresses() {
            if id == self.node_id() { own = address } else { others.push(address) }
        }
        (own, others)
    }

    /// Queries every member for its status.
    pub async fn members(&self, timeout: Duration) -> Vec<NodeStatus> {
        self.cluster.members(timeout).await
    }
}

/// Returns the cluster's seal domain.
pub fn seal_domain(snapshot: &Snapshot) -> Result<[u8; 16], Error> {
    let settings = query::settings(snapshot.reader())?;
    settings.map(|settings| settings.seal_domain).ok_or_else(|| {
        Error::new(
            Kind::Unavailable,
            "not_initialized",
            "the cluster is not initialized yet; try again",
        )
    })
}

/// Builds the internal error for an outcome that doesn't match the proposed command.
pub fn unexpected(outcome: &Outcome) -> Error {
    Error::internal(format!("unexpected outcome for the proposed command: {outcome:?}"))
}

//! The service layer: authorizes and validates a request, then proposes a command or reads the state.
//!
//! ```text
//!   api, cli ──► Service ──► authorize ──► validate input ──► encrypt secrets
//!                   │                                                │
//!                   │ read, with the requested consistency           ▼ write
//!                   └────────► Cluster (the node's Handle) ◄──── propose a command; `apply` decides
//! ```
//!
//! Only this module proposes client commands. The service performs the checks that `apply` can't: the
//! caller's permissions, webhook addresses and credential formats. Only `apply` enforces uniqueness, quotas
//! and revisions. Its rejections are returned as [`Error`]s with the same code.
//!
//! Every operation takes a [`Call`], the request context with the caller and the required read consistency.
//! It returns a [`Reply`], which holds the value and a log index at which the state contains it.

pub mod access;
pub mod audit;
pub mod backup;
pub mod cluster;
pub mod completeness;
mod cpu_pool;
pub mod disconnections;
pub mod documents;
pub mod enrollment;
mod error;
pub mod flow;
mod formation_ref;
pub mod formations;
pub mod jobs;
pub mod journal;
pub mod keys;
pub mod limits;
pub mod members;
#[cfg(any(test, feature = "test-support"))]
pub mod memory;
pub mod mesh_address;
pub mod notices;
pub mod organizations;
pub mod presence;
pub mod providers;
pub mod reach;
pub mod refusals;
pub mod removal;
pub mod restored;
pub mod rewrap;
pub mod search;
pub mod settings;
pub mod sinks;
pub mod snapshot;
pub mod status;
pub mod stopping;
#[cfg(test)]
mod tests;
mod unit_checks;
pub mod upgrade;
pub mod usage;
pub mod vitals;
pub mod watch;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{Consistency, Handle};
use peat_gateway_state::command::{IDENTITY_FROM, Idempotency};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{Actor, Command, Envelope, Outcome, query};

pub use access::{Caller, Operation, Resource};
pub use cluster::{Cluster, Snapshot, SnapshotSource};
pub use error::{Error, Kind};
pub use refusals::Refusals;

use formation_ref::{app_id, org_id};
use mesh_address::MeshAddresses;
use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_keys::{Binding, Keyring, SecretKind};

/// Timeout for a proposal, after which its outcome is unknown.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a read waits for its index before failing as unavailable.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of the node's configuration that the service needs.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The settings for validating and testing sinks.
    pub sinks: NodeSettings,
    /// The gateway's node name in every mesh. Its endpoint ID is derived from this name.
    pub mesh_node_name: String,
    /// The addresses at which devices reach the gateway in their meshes.
    pub mesh: MeshAddresses,
    /// Network settings for identity providers, and the provider defined in the configuration.
    pub providers: providers::Settings,
}

/// The entry point to all of a node's operations. Cheap to clone.
#[derive(Clone)]
pub struct Service {
    cluster: Arc<dyn Cluster>,
    keyring: Keyring,
    settings: Arc<Settings>,
    flow: Arc<flow::Recorder>,
    completeness: Arc<completeness::Cache>,
    watchers: Arc<watch::Hub>,
    busy: cpu_pool::CpuPool<enrollment::GenesisCache>,
    rulebooks: Arc<enrollment::RuleSetCache>,
    attempts: Arc<enrollment::EnrollmentLimiter>,
    providers: Arc<providers::Cache>,
    capacity: Arc<limits::Capacity>,
    refusals: Arc<Refusals>,
    accesses: Arc<audit::accesses::Accesses>,
    usage: Arc<access::Usage>,
}

/// The context of a request: its caller, ID, idempotency key and consistency.
#[derive(Clone, Debug)]
pub struct Call {
    /// The authenticated caller, with its grants.
    pub caller: Caller,
    /// The client's address, without the port.
    pub source: String,
    /// The request ID, for logs and the audit log.
    pub request_id: String,
    /// For writes: identifies a retry of the same request.
    pub idempotency: Option<Idempotency>,
    /// For writes: the caller's reason for the change, recorded in the audit log.
    pub reason: Option<String>,
    /// For reads: the required consistency. Writes use only `min_index`.
    pub consistency: Consistency,
}

/// A result and its log index. A later read that requires this index observes the request's effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply<T> {
    /// The result of the operation.
    pub value: T,
    /// A log index at which the state contains the value.
    pub index: u64,
}

impl<T> Reply<T> {
    /// Maps the value and keeps the index.
    pub fn map<U>(self, turn: impl FnOnce(T) -> U) -> Reply<U> {
        Reply { value: turn(self.value), index: self.index }
    }
}

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The page's items, in the listing's order.
    pub items: Vec<T>,
    /// Whether another page follows.
    pub more: bool,
}

impl<T> Page<T> {
    /// Builds a page from up to `limit + 1` items. The extra item shows that another page follows.
    fn cut(mut items: Vec<T>, limit: usize) -> Self {
        let more = items.len() > limit;
        items.truncate(limit);
        Self { items, more }
    }
}

impl Call {
    /// Returns the caller as recorded in the audit log.
    fn actor(&self) -> Actor {
        Actor {
            principal: self.caller.name().to_owned(),
            source: self.source.clone(),
            request_id: self.request_id.clone(),
            method: self.caller.method().map(str::to_owned),
        }
    }
}

impl Service {
    /// Creates the service for a running node.
    pub fn new(handle: Handle, keyring: Keyring, settings: Settings) -> Self {
        Self::over(Arc::new(handle), keyring, settings)
    }

    /// Creates the service on top of any implementation of the cluster interface.
    pub fn over(cluster: Arc<dyn Cluster>, keyring: Keyring, settings: Settings) -> Self {
        Self {
            cluster,
            keyring,
            settings: Arc::new(settings),
            flow: Arc::default(),
            completeness: Arc::default(),
            watchers: Arc::default(),
            busy: cpu_pool::CpuPool::default(),
            rulebooks: Arc::default(),
            attempts: Arc::default(),
            providers: Arc::default(),
            capacity: Arc::default(),
            refusals: Arc::default(),
            accesses: Arc::default(),
            usage: Arc::default(),
        }
    }

    /// Returns this node's concurrency limits for requests and streams.
    pub fn capacity(&self) -> &limits::Capacity {
        &self.capacity
    }

    /// Returns the counters for rejected requests that have no audit entry of their own.
    pub fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    /// Returns a view with the consistency that the request specifies.
    async fn read(&self, call: &Call) -> Result<Snapshot, Error> {
        self.cluster.read(call.consistency, READ_TIMEOUT).await.map_err(Error::from)
    }

    /// Returns a view of this node's applied state, however stale.
    async fn read_here(&self) -> Result<Snapshot, Error> {
        let consistency = Consistency { stale: true, ..Consistency::default() };
        self.cluster.read(consistency, READ_TIMEOUT).await.map_err(Error::from)
    }

    /// Returns a view of this node's applied state that includes `min_index`.
    async fn read_since(&self, min_index: u64) -> Result<Snapshot, Error> {
        let consistency = Consistency { stale: true, min_index, ..Consistency::default() };
        self.cluster.read(consistency, READ_TIMEOUT).await.map_err(Error::from)
    }

    /// Returns a linearizable view, for preparing a write.
    async fn read_newest(&self, min_index: u64) -> Result<Snapshot, Error> {
        let consistency = Consistency { min_index, ..Consistency::default() };
        self.cluster.read(consistency, READ_TIMEOUT).await.map_err(Error::from)
    }

    /// Proposes a client command. A rejection is returned as an error.
    async fn propose(&self, call: &Call, command: Command) -> Result<Reply<Outcome>, Error> {
        let envelope =
            Envelope::new(call.actor(), command).with_idempotency(call.idempotency.clone());
        if let Some(reason) = &call.reason
            && self.cluster.cluster_version() < IDENTITY_FROM
        {
            // Log entries can't carry a reason until the upgrade is finished. That must not block the write.
            tracing::info!(request_id = call.request_id, reason, "write request includes a reason");
            return self.propose_envelope(&envelope).await;
        }
        self.propose_envelope(&envelope.with_reason(call.reason.clone())).await
    }

    async fn propose_envelope(&self, envelope: &Envelope) -> Result<Reply<Outcome>, Error> {
        let committed = self.cluster.propose(envelope, PROPOSAL_TIMEOUT).await?;
        match committed.outcome {
            Outcome::Refused(refusal) => Err(refusal.into()),
            outcome => Ok(Reply { value: outcome, index: committed.applied_index }),
        }
    }
}

/// Returns the cluster's seal domain.
fn seal_domain(snapshot: &Snapshot) -> Result<[u8; 16], Error> {
    let settings = query::settings(snapshot.reader())?;
    settings.map(|settings| settings.seal_domain).ok_or_else(|| {
        Error::new(
            Kind::Unavailable,
            "not_initialized",
            "the cluster is not initialized yet; try again",
        )
    })
}

/// Returns the binding used to encrypt a secret with this record version.
fn binding<'a>(
    seal_domain: [u8; 16],
    org: &'a OrgId,
    kind: SecretKind,
    record: &'a str,
    version: u64,
) -> Binding<'a> {
    Binding { seal_domain, org: org.as_str(), kind, record, version }
}

/// Fails if the organization doesn't exist in this view.
fn existing_organization(snapshot: &Snapshot, org: &OrgId) -> Result<(), Error> {
    match query::organization(snapshot.reader(), org)? {
        Some(_) => Ok(()),
        None => Err(Error::not_found("organization", org.as_str())),
    }
}

/// Builds the internal error for an outcome that doesn't match the proposed command.
fn unexpected(outcome: &Outcome) -> Error {
    Error::internal(format!("unexpected outcome for the proposed command: {outcome:?}"))
}

//! Errors from proposals, reads, health checks and startup. Callers can distinguish "had no effect" from "the
//! outcome is unknown".

use std::path::PathBuf;
use std::time::Duration;

use peat_gateway_state::ids::NodeId;
use thiserror::Error;

use crate::health::Alarm;
use peat_gateway_host::pem;

/// Why a proposal got no result from the state machine.
///
/// The distinction matters. After *unavailable*, the proposal had no effect and the caller may retry. After
/// *unknown*, it may have been applied, and only a retry with the same idempotency key is safe.
#[derive(Clone, Debug, Error)]
pub enum ProposeError {
    /// No effect: no leader is known, or the leader could not accept the command.
    #[error("could not propose: {0}")]
    Unavailable(String),
    /// The command may have been applied: the connection closed or the request timed out after proposing.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// No effect: the command is leader work, and this node isn't the leader that is entitled to do it.
    #[error("this node is not the leader")]
    NotLeader,
    /// No effect: the proposal queue is full.
    #[error("too many proposals are waiting")]
    Overloaded,
    /// No effect: the command requires a newer cluster version, and the upgrade isn't finished.
    #[error("this requires cluster version {needed}, but the cluster is at {version}: {held_back}")]
    TooNew {
        /// The cluster version that the command requires.
        needed: u16,
        /// The cluster's current version.
        version: u16,
        /// Lists the members that block the upgrade, or explains how to finish it.
        held_back: String,
    },
    /// No effect: disks are nearly full. The message names the affected nodes and what to do.
    #[error("no space for writes: {0}")]
    NoSpace(String),
    /// No effect: the command's organization has too many queued commands.
    #[error("{limit} writes of this organization are waiting on this node")]
    OverShare {
        /// Maximum number of queued writes per organization on a node.
        limit: usize,
    },
    /// No effect: this node must first catch up on applying committed entries.
    #[error(
        "this node must apply {lag} log entries before it accepts writes; the lag limit is {limit}"
    )]
    Behind {
        /// Entries in the node's log that are not applied yet.
        lag: u64,
        /// Maximum lag, in entries, at which the node accepts writes.
        limit: u64,
    },
    /// No effect: the envelope exceeds the maximum entry size.
    #[error("the command is {bytes} bytes, which exceeds the limit of {limit}")]
    TooLarge {
        /// The size of the encoded envelope.
        bytes: usize,
        /// Maximum size of an entry, in bytes.
        limit: usize,
    },
}

/// The cluster's version was not raised.
#[derive(Clone, Debug, Error)]
pub enum RaiseError {
    /// No effect: a member doesn't support the version, or didn't report which versions it supports.
    #[error("could not raise the cluster's version: {0}")]
    HeldBack(String),
    /// No effect: there is no leader, or the leader currently can't raise the version.
    #[error("could not raise the cluster's version: {0}")]
    Unavailable(String),
    /// The version may have been raised. Retrying is safe.
    #[error("the outcome of raising the cluster's version is unknown: {0}")]
    Unknown(String),
}

/// A read that can't be served at the requested consistency.
#[derive(Clone, Debug, Error)]
pub enum ReadIndexError {
    /// No leader confirmed the index in time.
    #[error("could not confirm the latest index: {0}")]
    Unavailable(String),
    /// This node's data is corrupt or has diverged from the majority. The caller must use another node.
    #[error("this node is out of service: {0}")]
    OutOfService(String),
    /// This node didn't apply the requested index in time.
    #[error("this node has applied index {applied}, but index {demanded} was requested")]
    Behind {
        /// The index that this node has applied.
        applied: u64,
        /// The index that the reader requested.
        demanded: u64,
    },
    /// This node hasn't heard from a leader within the allowed staleness.
    #[error("{}; the maximum staleness is {limit_ms} ms", describe_last_contact(*.age_ms))]
    Stale {
        /// Milliseconds since the node last heard from a leader; `u64::MAX` if it hasn't since startup.
        age_ms: u64,
        /// The staleness that the reader allowed.
        limit_ms: u64,
    },
}

/// Why this process should be restarted.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum LivenessError {
    /// A sync of the data directory is stuck.
    #[error(
        "a sync of the data directory has been running for {} s, and the limit is {} s; check the \
         disk, then restart the process",
        elapsed.as_secs(),
        limit.as_secs()
    )]
    SyncStuck {
        /// How long the sync has been running.
        elapsed: Duration,
        /// The configured limit.
        limit: Duration,
    },
}

/// Why this node isn't ready to serve.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum ReadinessError {
    /// An alarm keeps the node from serving, for example because its data is corrupt or its disk has stalled.
    #[error("{}", .0.detail)]
    Unhealthy(Alarm),
    /// The node doesn't belong to a cluster yet.
    #[error("{waiting_for}")]
    Bootstrapping {
        /// What the bootstrap or the join is waiting for, worded for an operator.
        waiting_for: String,
    },
    /// The node is still replaying its log.
    #[error("entries committed before startup are not applied yet")]
    Recovering,
    /// The node hasn't heard from a leader since it started.
    #[error("no contact with a leader since startup")]
    NoLeaderContact,
    /// The node hasn't heard from a leader recently.
    #[error("no contact with a leader for {} ms", age.as_millis())]
    LeaderContactLost {
        /// Time since the last contact.
        age: Duration,
    },
    /// The node's apply lag exceeds the limit.
    #[error("{lag} entries are committed and not applied here yet")]
    Lagging {
        /// Number of committed entries that are not applied yet.
        lag: u64,
    },
    /// The node is orchestrated and is still a learner.
    #[error("this node is not a voter yet; it is promoted once it catches up")]
    NotVoter,
}

/// The highest version that all members support can't be determined.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum CommonVersionError {
    /// A member didn't report its versions in time.
    #[error("{member} is not responding")]
    NoResponse {
        /// The member's ID.
        node_id: NodeId,
        /// How messages refer to the member.
        member: String,
    },
}

/// The peer certificates can't be loaded.
#[derive(Debug, Error)]
pub enum PeerTlsError {
    /// A file can't be read.
    #[error(transparent)]
    File(#[from] pem::FileError),
    /// A file doesn't contain the expected PEM sections.
    #[error("{}: {error}", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// What is wrong with its content.
        error: pem::ParseError,
    },
    /// TLS rejects a CA certificate or the key, such as a key that doesn't match the certificate.
    #[error("{}: {error}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The TLS library's error.
        error: rustls::Error,
    },
    /// No verifier can be built from the CA bundle.
    #[error("the CA bundle can't be used: {0}")]
    CaBundle(rustls::server::VerifierBuilderError),
    /// The certificate is outside its validity period, isn't signed by a CA in the bundle, or is for another
    /// host.
    #[error("{}: the other nodes would reject it: {error}", path.display())]
    Untrusted {
        /// The certificate file.
        path: PathBuf,
        /// The verifier's error.
        error: rustls::Error,
    },
    /// The reload panicked, or the runtime shut down before it started.
    #[error(transparent)]
    Interrupted(tokio::task::JoinError),
}

/// Why a node failed to start. The message explains what to do.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory can't be used.
    #[error("could not open the data directory {path}: {reason}")]
    DataDirectory {
        /// The path of the rejected directory.
        path: String,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// A synced record is missing. Continuing would violate what this node acknowledged to other nodes.
    #[error(
        "{}. Keep its data directory, which may be the only copy, and see docs/operations/recover.md",
        describe_lost_records(*.found, *.synced)
    )]
    LostSyncedRecords {
        /// The index of the last entry found in the log.
        found: u64,
        /// The last index that was synced.
        synced: u64,
    },
    /// The node that owned this data directory was removed from its cluster.
    #[error(
        "{reason}: the data directory {path} cannot be reused. To bring this machine back, move \
         the directory aside, and either set PEAT_JOIN or run peat-gateway cluster join"
    )]
    Removed {
        /// The removed node's data directory.
        path: String,
        /// The contents of the directory's `REMOVED` file.
        reason: String,
    },
    /// The cluster's version is too old for this build, and other members still run an earlier one.
    #[error("could not join the cluster: {0}")]
    EarlierBuilds(String),
    /// The peer listener could not start.
    #[error("could not listen for peers on {address}")]
    Listen {
        /// The address that could not be bound.
        address: String,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// Certificates could not be used.
    #[error("could not use the peer certificates: {0}")]
    Tls(String),
    /// The initial members could not agree on a cluster.
    #[error("could not bootstrap: {0}")]
    Bootstrap(String),
    /// Consensus could not start.
    #[error("could not start consensus: {0}")]
    Consensus(String),
}

pub(crate) fn describe_lost_records(found: u64, synced: u64) -> String {
    format!(
        "the log ends at index {found}, but index {synced} was synced: acknowledged data is missing \
         from this disk, so this node must not vote"
    )
}

fn describe_last_contact(age_ms: u64) -> String {
    if age_ms == u64::MAX {
        return "this node hasn't received the commit index yet".to_owned();
    }
    format!("this node last heard from a leader {age_ms} ms ago")
}

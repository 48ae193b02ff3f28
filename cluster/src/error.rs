//! Errors of proposals, reads and starts. Callers can tell "nothing happened" from "the outcome is
//! unknown".

use thiserror::Error;

/// Why a proposal got no answer from the state machine.
///
/// The difference matters: after *unavailable* nothing happened and the caller may try again; after
/// *unknown* it may have happened, and only a retry with the same idempotency key is safe.
#[derive(Clone, Debug, Error)]
pub enum ProposeError {
    /// Nothing happened: no leader is known, or it could not take the command.
    #[error("could not propose: {0}")]
    Unavailable(String),
    /// The command may have been applied: the connection ended or the time ran out after proposing.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// Nothing happened: this is leader work, and this node isn't the leader that may do it.
    #[error("this node is not the leader")]
    NotLeader,
    /// Nothing happened: the queue of proposals is full.
    #[error("too many proposals are waiting")]
    Overloaded,
    /// Nothing happened: the command is newer than the cluster, whose upgrade isn't finished.
    #[error("this needs cluster version {needed}, the cluster has {version}: {held_back}")]
    TooNew {
        /// The cluster version that the command needs.
        needed: u16,
        /// The cluster's current version.
        version: u16,
        /// Names the members that hold the upgrade back, or says how to finish the upgrade.
        held_back: String,
    },
    /// Nothing happened: the disks are nearly full. The text says whose, and what to do.
    #[error("no space for writes: {0}")]
    NoSpace(String),
    /// Nothing happened: the command's organisation has too many commands waiting.
    #[error("{limit} writes of this organization are waiting on this node")]
    OverShare {
        /// Most writes of one organisation that may wait on a node.
        limit: usize,
    },
    /// Nothing happened: this node must first apply what is committed.
    #[error(
        "this node has {lag} log entries to apply before it takes writes, the limit is {limit}"
    )]
    Behind {
        /// Entries in the node's log that are not applied yet.
        lag: u64,
        /// The largest lag at which the node takes writes, in entries.
        limit: u64,
    },
    /// Nothing happened: the envelope is larger than an entry may be.
    #[error("the command has {bytes} bytes, the limit is {limit}")]
    TooLarge {
        /// The size of the encoded envelope.
        bytes: usize,
        /// The largest size of an entry, in bytes.
        limit: usize,
    },
}

/// The cluster's version was not raised.
#[derive(Clone, Debug, Error)]
pub enum RaiseError {
    /// Nothing happened: a member doesn't support the version, or doesn't say.
    #[error("could not raise the cluster's version: {0}")]
    HeldBack(String),
    /// Nothing happened: there is no leader, or the leader can't raise the version now.
    #[error("could not raise the cluster's version: {0}")]
    Unavailable(String),
    /// The version may have been raised. Asking again is safe.
    #[error("whether the cluster's version was raised is unknown: {0}")]
    Unknown(String),
}

/// A read that can't be served as demanded.
#[derive(Clone, Debug, Error)]
pub enum ReadIndexError {
    /// No leader confirmed the index in time.
    #[error("could not confirm the newest index: {0}")]
    Unavailable(String),
    /// This node's data is damaged or differs from the majority's; another node must be asked.
    #[error("this node is out of service: {0}")]
    OutOfService(String),
    /// This node hasn't applied the demanded index in time.
    #[error("this node has applied index {applied}, {demanded} was demanded")]
    Behind {
        /// The index that this node has applied.
        applied: u64,
        /// The index that the reader demanded.
        demanded: u64,
    },
    /// This node hasn't heard of a leader within the demanded staleness.
    #[error("{}, {limit_ms} ms were allowed", last_heard(*.age_ms))]
    Stale {
        /// Milliseconds since the node heard of a leader; `u64::MAX` if never since its start.
        age_ms: u64,
        /// The staleness that the reader allowed.
        limit_ms: u64,
    },
}

/// Why a node could not start. The message says what to do.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory can't be used.
    #[error("could not open the data directory {path}: {reason}")]
    DataDirectory {
        /// The path of the refused directory.
        path: String,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// A record that was synced is gone: going on would break the promise to the other nodes.
    #[error(
        "the log ends at index {found}, but index {synced} was synced: acknowledged data is missing \
         from this disk. This node must not vote; remove it from the cluster and join again with an \
         empty data directory"
    )]
    LostSyncedRecords {
        /// The index of the last entry found in the log.
        found: u64,
        /// The last index that was synced.
        synced: u64,
    },
    /// The node of this data directory was removed from its cluster.
    #[error(
        "{reason}: the data directory {path} is never used again. To bring this machine back, start \
         with an empty data directory and PEAT_JOIN, or peat-gateway cluster join"
    )]
    Removed {
        /// The removed node's data directory.
        path: String,
        /// The text of the directory's `REMOVED` file.
        reason: String,
    },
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
    /// The first members could not agree.
    #[error("could not bootstrap: {0}")]
    Bootstrap(String),
    /// Consensus could not start.
    #[error("could not start consensus: {0}")]
    Consensus(String),
}

fn last_heard(age_ms: u64) -> String {
    if age_ms == u64::MAX {
        return "this node hasn't heard yet what is committed".to_owned();
    }
    format!("this node last heard of a leader {age_ms} ms ago")
}

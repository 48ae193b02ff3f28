//! The configuration of a node: addresses, certificates, timing and limits.

use std::path::PathBuf;
use std::time::Duration;

use crate::membership::MembershipConfig;

/// The settings that [`Node::start`](crate::Node::start) needs to run one node of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The data directory. One process at a time; a second one is refused.
    pub data_dir: PathBuf,
    /// The operator's name for this node, as `cluster status` shows it.
    pub name: String,
    /// Where the peer listener binds, `host:port`; `None` where this node is the only one.
    pub peer_bind: Option<String>,
    /// `host:port` at which the other nodes reach it; a name is resolved at each connect.
    pub peer_address: String,
    /// URL at which clients reach this node's HTTP API.
    pub http_address: String,
    /// Peer addresses of all first members, this node's included. Empty: a cluster of one.
    ///
    /// Used only while the data directory belongs to no cluster.
    pub initial_peers: Vec<String>,
    /// Secret that the nodes of one cluster share; keeps strangers from being adopted at bootstrap.
    pub cluster_token: String,
    /// Certificates of the peer listener; `None` only on loopback.
    pub peer_tls: Option<PeerTls>,
    /// Raft timing and limits.
    pub timing: Timing,
    /// How a new node finds its cluster, and when learners are promoted.
    pub membership: MembershipConfig,
    /// Bounds of clients' writes.
    pub writes: WriteLimits,
}

/// Files of the mutual TLS between nodes, PEM.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// The authority that signs all nodes' certificates.
    pub ca: PathBuf,
    /// This node's certificate chain.
    pub cert: PathBuf,
    /// The private key of this node's certificate.
    pub key: PathBuf,
}

/// Raft timing and limits. The defaults elect a new leader in about half a second.
#[derive(Clone, Debug)]
pub struct Timing {
    /// The time between two heartbeats of a leader.
    pub heartbeat_interval: Duration,
    /// Shortest election timeout.
    pub election_timeout_min: Duration,
    /// Longest election timeout; also the leader's lease.
    pub election_timeout_max: Duration,
    /// A snapshot is made after this many entries, and the log behind it purged.
    pub snapshot_entries: u64,
    /// Entries kept behind a snapshot, so that a slow follower needs no snapshot.
    pub entries_kept: u64,
    /// How long this node must have run before it agrees to an automatic raise of the cluster's
    /// version. Until the raise, an operator can go back to the previous build.
    pub upgrade_delay: Duration,
    /// Limits of the disk's latency and free space, and the pace of integrity checks.
    pub storage: StorageLimits,
}

/// Limits of the disk's latency and free space, and the pace of integrity checks.
#[derive(Clone, Debug)]
pub struct StorageLimits {
    /// A sync that takes this long takes the node out of leadership until the disk moves again.
    pub stall: Duration,
    /// A sync that takes this long makes the process count as dead, so that its supervisor restarts it; 0
    /// for never.
    pub stall_restart: Duration,
    /// Free bytes below which no client's write is taken, on a large file system.
    pub free_bytes_min: u64,
    /// The least free space in percent of the file system; the lower of the two counts. 0 in either
    /// switches both and the ballast off.
    pub free_percent_min: u64,
    /// The largest size of the ballast, a file that reserves space and is deleted before the disk
    /// is full.
    pub ballast_bytes_max: u64,
    /// Bytes of log entries; beyond, a snapshot is made and the log behind it purged, whatever
    /// `snapshot_entries` and `entries_kept` say.
    pub log_bytes_max: u64,
    /// The pause between two comparisons of the nodes' state hashes; 0 for none.
    pub comparison_interval: Duration,
    /// The pause between two scrub passes, which read all stored bytes to find damage; 0 schedules
    /// no passes.
    pub scrub_interval: Duration,
    /// The highest rate at which a scrub pass reads.
    pub scrub_bytes_per_second: u64,
}

impl Default for StorageLimits {
    fn default() -> Self {
        Self {
            stall: Duration::from_secs(2),
            stall_restart: Duration::from_secs(60),
            free_bytes_min: 512 << 20,
            free_percent_min: 5,
            ballast_bytes_max: 32 << 20,
            log_bytes_max: 256 << 20,
            comparison_interval: Duration::from_secs(10),
            scrub_interval: Duration::from_secs(3600),
            scrub_bytes_per_second: 32 << 20,
        }
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(250),
            election_timeout_max: Duration::from_millis(450),
            snapshot_entries: 20_000,
            entries_kept: 20_000,
            upgrade_delay: Duration::from_secs(24 * 3600),
            storage: StorageLimits::default(),
        }
    }
}

/// Bounds of clients' writes on one node. A write that would exceed a queue or the lag limit is
/// refused without effect.
#[derive(Clone, Copy, Debug)]
pub struct WriteLimits {
    /// Most writes from this node that may be in consensus at once; further writes wait for a
    /// place. While several organisations write, each gets at most three quarters of the places.
    pub under_way_max: usize,
    /// Most writes of one organisation that may wait for a place.
    pub waiting_per_organization_max: usize,
    /// Most writes that may wait for a place, over all organisations.
    pub waiting_max: usize,
    /// Most unapplied log entries with which this node still accepts writes.
    pub apply_lag_max: u64,
}

impl Default for WriteLimits {
    fn default() -> Self {
        Self {
            under_way_max: 256,
            waiting_per_organization_max: 1_024,
            waiting_max: 4_096,
            apply_lag_max: 20_000,
        }
    }
}

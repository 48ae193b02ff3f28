//! Node configuration: addresses, certificates, timing and limits.

use std::path::PathBuf;
use std::time::Duration;

use crate::membership::MembershipConfig;

/// The settings that [`Node::start`](crate::Node::start) needs to run one node of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The data directory. Only one process can use it at a time; a second process fails to start.
    pub data_dir: PathBuf,
    /// The operator-assigned name of this node, as shown by `cluster status`.
    pub name: String,
    /// The `host:port` that the peer listener binds to; `None` if this is the only node.
    pub peer_bind: Option<String>,
    /// The `host:port` at which other nodes reach this node. A host name is resolved on every connect.
    pub peer_address: String,
    /// URL at which clients reach this node's HTTP API.
    pub http_address: String,
    /// Peer addresses of all initial members, including this node. If empty, the cluster has a single node.
    ///
    /// Once the data directory belongs to a cluster, the list locates members that have moved.
    pub initial_peers: Vec<String>,
    /// Secret shared by all nodes of a cluster. Prevents unrelated nodes from being adopted at bootstrap.
    pub cluster_token: String,
    /// Certificates for the peer listener; may be `None` only on loopback.
    pub peer_tls: Option<PeerTls>,
    /// Raft timing and limits.
    pub timing: Timing,
    /// How a new node finds its cluster, and when learners are promoted.
    pub membership: MembershipConfig,
    /// Limits on client writes.
    pub writes: WriteLimits,
}

/// PEM files for mutual TLS between nodes.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// The CA that signs every node's certificate.
    pub ca: PathBuf,
    /// This node's certificate chain.
    pub cert: PathBuf,
    /// The private key of this node's certificate.
    pub key: PathBuf,
}

/// Raft timing and limits. The defaults elect a new leader in about half a second.
#[derive(Clone, Debug)]
pub struct Timing {
    /// Interval between leader heartbeats.
    pub heartbeat_interval: Duration,
    /// Minimum election timeout.
    pub election_timeout_min: Duration,
    /// Maximum election timeout, which is also the duration of the leader's lease.
    pub election_timeout_max: Duration,
    /// Number of log entries after which a snapshot is taken and the log that it covers is purged.
    pub snapshot_entries: u64,
    /// Number of log entries retained before a snapshot, so that a slow follower can catch up without one.
    pub entries_kept: u64,
    /// How long this node must have been running before it agrees to an automatic cluster version upgrade.
    /// Until the version is raised, an operator can roll back to the previous build.
    pub upgrade_delay: Duration,
    /// Limits on disk latency and free space, and the pacing of integrity checks.
    pub storage: StorageLimits,
}

/// Limits on disk latency and free space, and the pacing of integrity checks.
#[derive(Clone, Debug)]
pub struct StorageLimits {
    /// If a sync takes this long, the node is ineligible for leadership until the disk recovers.
    pub stall: Duration,
    /// If a sync takes this long, the liveness check fails so that the supervisor restarts the process. 0
    /// disables this.
    pub stall_restart: Duration,
    /// Minimum free space in bytes, which applies on large file systems. Below it, client writes are rejected.
    pub free_bytes_min: u64,
    /// Minimum free space as a percentage of the file system. The lower of the two thresholds applies.
    /// Setting either to 0 disables both thresholds and the ballast.
    pub free_percent_min: u64,
    /// Maximum size of the ballast, a file that reserves space and is deleted before the disk
    /// is full.
    pub ballast_bytes_max: u64,
    /// Maximum size of the log in bytes. Above it, a snapshot is taken and the log that it covers is purged,
    /// regardless of `snapshot_entries` and `entries_kept`.
    pub log_bytes_max: u64,
    /// Interval between comparisons of the nodes' state hashes. 0 disables them.
    pub comparison_interval: Duration,
    /// Interval between scrub passes, which read all stored data to detect corruption. 0 disables scheduled
    /// passes.
    pub scrub_interval: Duration,
    /// Maximum read rate of a scrub pass.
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

/// Limits on client writes for one node. A write that would exceed a queue limit or the lag limit is
/// rejected and has no effect.
#[derive(Clone, Copy, Debug)]
pub struct WriteLimits {
    /// Maximum number of in-flight writes from this node. Further writes wait for a permit. While several
    /// organizations are writing, each gets at most three quarters of the permits.
    pub in_flight_max: usize,
    /// Maximum number of writes per organization that may wait for a permit.
    pub waiting_per_organization_max: usize,
    /// Maximum number of writes that may wait for a permit, across all organizations.
    pub waiting_max: usize,
    /// Maximum number of unapplied log entries at which this node still accepts writes.
    pub apply_lag_max: u64,
}

impl Default for WriteLimits {
    fn default() -> Self {
        Self {
            in_flight_max: 256,
            waiting_per_organization_max: 1_024,
            waiting_max: 4_096,
            apply_lag_max: 20_000,
        }
    }
}

//! gRPC between nodes, with mutual TLS.
//!
//! ```text
//!  openraft ──► network ──► peers: one set of channels per node ──────► another node's listener
//!  forward ───┘             urgent   heartbeats, votes, transfer             │ admission: cluster ID,
//!  read ──────┘             log      append streams                         │ from, to
//!                           snapshot snapshots                              ▼
//!                           requests proposals, read index, status     node::serve
//! ```
//!
//! Each kind of traffic has its own connection, so that a heartbeat never waits behind a snapshot. Every call
//! identifies the cluster and both nodes. A call that involves a node of another cluster, or a node that took
//! over an address, is rejected before its message has any effect.

pub(crate) mod address;
pub(crate) mod admission;
pub(crate) mod commits;
pub(crate) mod connection;
pub(crate) mod listener;
pub(crate) mod network;
pub(crate) mod peer_acks;
pub(crate) mod peers;
pub(crate) mod routes;
pub(crate) mod snapshot;
pub(crate) mod snapshot_io;
pub(crate) mod tls;
pub(crate) mod token;

/// Maximum size of a gRPC message in bytes. The receiver rejects larger messages.
///
/// The log reader limits an append to about 1 MiB of entries, and an entry is at most 1 MiB.
pub(crate) const MESSAGE_BYTES_MAX: usize = 8 << 20;

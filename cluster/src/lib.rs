//! A peat-gateway cluster: consensus, storage and the transport between nodes.
//!
//! ```text
//!  propose ──► Handle ──► leader here? ──no──► transport ──► the leader's Handle (one hop)
//!                              │yes: stamp the time
//!                              ▼
//!                        openraft ──► store::log ──┐            the log's own files,
//!                              │                   ├──► flusher ── fdatasync ──► callbacks
//!                              └──► store::vote ───┘
//!                              ▼ committed
//!                        store::machine ──► state::apply ──► one write batch per batch of entries
//!                              ▼
//!                        Outcome and log index, to the caller; Changes, to watchers
//! ```
//!
//! Only this crate depends on openraft or RocksDB types. Other crates use a [`Handle`] to propose, read
//! and watch.
//!
//! * [`backup`]: offline snapshot inspection, restore and cluster recovery.
//! * [`config`]: a node's startup configuration.
//! * [`node`]: the node lifecycle: open, bootstrap or rejoin, run, stop.
//! * [`membership`]: cluster membership.
//! * [`handle`]: the interface for the rest of the gateway.
//! * [`health`]: a node's alarms.
//! * `repair`: advice for the operator of a corrupt node.
//! * [`listen`]: listening on both IP families.
//! * [`store`]: the log's files, the RocksDB layout, group commit, recovery, snapshots.
//! * [`wire`]: our own encodings, on disk and between nodes.
//! * [`transport`]: gRPC with mTLS.

#[cfg(all(feature = "mutants", not(debug_assertions)))]
compile_error!(
    "the feature `mutants` injects bugs: it is for the chaos suite only, never for a release build"
);

mod alarm_kinds;
pub mod backup;
mod blocking;
#[cfg(any(test, feature = "mutants"))]
pub mod bugs;
mod build_version;
pub mod config;
pub mod error;
mod evidence;
pub mod handle;
pub mod health;
mod identity;
pub mod listen;
pub mod membership;
pub mod node;
mod raft;
mod repair;
mod request;
#[cfg(test)]
mod simulation;
mod status;
pub mod store;
pub mod transport;
mod wire;

#[cfg(test)]
extern crate self as peat_gateway_cluster;
#[cfg(test)]
#[allow(dead_code, reason = "these tests use only part of it")]
#[path = "../tests/it/support/mod.rs"]
pub(crate) mod support;

pub use alarm_kinds::AlarmKind;
pub use build_version::{build_version, is_fips_build};
pub use config::{ClusterConfig, PeerTls, StorageLimits, WriteLimits};
pub use error::{
    CommonVersionError, LivenessError, PeerTlsError, ProposeError, RaiseError, ReadIndexError,
    ReadinessError, StartError,
};
pub use handle::{
    Changes, Committed, Consistency, Handle, Leadership, NodeHealth, NodeStatus, NodeVersions,
    Role, StorageCounts, Upgrade, VersionRaised, View,
};
pub use health::Alarm;
pub use membership::{
    Departure, InitialMembers, MembershipChanged, MembershipCommand, MembershipConfig,
    MembershipError, MembershipView,
};
pub use node::peer_query::{MemberResponse, PeerQueryHandler};
pub use node::{Node, WriteCounts};
pub use store::space::SpaceLevels;
pub use store::tap::Tap;
pub use store::tap_changes::{KeyDepth, Touched};
pub use transport::tls::{PeerFingerprints, validate as validate_peer_tls};

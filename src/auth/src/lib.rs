//! The lower half of the service layer: who is calling, what they may do, and the store that use cases go through.
//!
//! ```text
//!   credential ──► providers, access ──► Call ──► a use case ──► Store ──► two-person rule ──► Cluster
//!                          │                          │
//!                          └───────── denied ─────────┴──► rejections ──► audit log
//! ```
//!
//! `peat-gateway-control` builds the use cases for tenants and sinks on this crate, which knows nothing about
//! delivery or enrollment. The hidden modules exist only for `peat-gateway-control`.

pub mod access;
mod call;
pub mod cluster;
mod compat;
#[doc(hidden)]
pub mod cpu_pool;
mod error;
#[doc(hidden)]
pub mod formation_ref;
pub mod internal;
#[cfg(any(test, feature = "test-support"))]
pub mod memory;
pub mod providers;
pub mod rejections;
#[doc(hidden)]
pub mod resources;
#[doc(hidden)]
pub mod retention;
#[doc(hidden)]
pub mod store;

use std::time::Duration;

pub use access::{Caller, Operation, Resource};
pub use call::{Call, Page, Reply};
pub use cluster::{Cluster, ProbeError, Snapshot, SnapshotSource};
pub use error::{Error, Kind};
use formation_ref::{existing_organization, org_id};
use store::{seal_domain, unexpected};

/// Timeout for a proposal, after which its outcome is unknown.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a read waits for its index before failing as unavailable.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);

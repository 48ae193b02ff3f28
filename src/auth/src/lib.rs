//! Authentication: turns a credential into a caller, and manages the roles, tokens and providers behind that.
//!
//! ```text
//!   credential ──► providers, access ──► Call ──► a use case
//!                          │                          │
//!                          └───────── denied ─────────┴──► rejections ──► audit log
//! ```
//!
//! This crate knows nothing about delivery or enrollment. It builds on `peat-gateway-service`.

pub mod access;
pub mod providers;
pub mod rejections;
pub mod resources;
pub mod retention;

pub use access::{Caller, Operation, Resource};
pub use cluster::{Cluster, ProbeError, Snapshot, SnapshotSource};
use formation_ref::{existing_organization, org_id};
pub use peat_gateway_service::cluster::{PROPOSAL_TIMEOUT, READ_TIMEOUT};
#[cfg(any(test, feature = "test-support"))]
pub use peat_gateway_service::memory;
pub use peat_gateway_service::{Call, Error, Kind, Page, Reply, cluster};
use peat_gateway_service::{cpu_pool, formation_ref, store};
use store::{seal_domain, unexpected};

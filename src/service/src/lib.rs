//! The base of the service layer: who is calling, what they may do, and the store that use cases go through.
//!
//! ```text
//!   Call ──► a use case ──► Store ──► review: permission, two-person rule ──► Cluster
//! ```
//!
//! `peat-gateway-auth` and `peat-gateway-control` build their use cases on this crate, and export the released names.

mod call;
mod caller;
mod cluster;
mod cpu_pool;
mod denial;
mod error;
mod expiry_time;
mod formation_ref;
pub mod internal;
#[cfg(any(test, feature = "test-support"))]
mod memory;
mod provider;
mod review;
mod store;

use call::{Call, Page, Reply};
use caller::{Caller, Resource, authorize};
use cluster::{Cluster, PROPOSAL_TIMEOUT, READ_TIMEOUT, Snapshot};
use error::{Error, Kind};
use peat_gateway_state::internal::Operation;

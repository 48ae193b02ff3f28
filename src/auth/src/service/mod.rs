//! The base of the service layer: who is calling, what they may do, and the store that use cases go through.
//!
//! ```text
//!   Call ──► a use case ──► Store ──► review: permission, two-person rule ──► Cluster
//! ```

pub mod access_failure;
mod call;
mod caller;
pub mod cluster;
pub mod cpu_pool;
mod denial;
mod dry_run;
mod error;
mod expiry_time;
pub mod formation_ref;
#[cfg(any(test, feature = "test-support"))]
pub mod memory;
mod provider;
mod review;
pub mod store;

use peat_gateway_state::operation::Operation;

pub(crate) use access_failure::Denial;
pub use call::{Call, Page, Reply};
pub use caller::{
    Caller, HeldGrant, Named, Resource, SignedIn, authorize, has_moved, organization_moved,
    unauthenticated,
};
pub use denial::printable;
pub use dry_run::DryRun;
pub use error::{Error, Kind};
pub use expiry_time::expiry_time;
pub use provider::{Definition, Protocol};
pub use review::redaction::{Added, added, exposures};
pub use review::sinks::{REDIRECTS_PLAINTEXT, earlier_deletion};
pub use review::{CredentialChanges, operation_of};

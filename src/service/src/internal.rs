//! Shared with the gateway's other crates. Not part of the API, except for what they re-export.

pub use crate::call::{Call, Page, Reply};
pub use crate::caller::{
    Caller, HeldGrant, Named, Resource, SignedIn, authorize, has_moved, organization_moved,
    unauthenticated,
};
pub use crate::cluster::{PROPOSAL_TIMEOUT, READ_TIMEOUT};
pub use crate::denial::{Denial, printable};
pub use crate::error::{Error, Kind};
pub use crate::expiry_time::expiry_time;
pub use crate::provider::{Definition, Protocol};
pub use crate::review::redaction::{Added, added, exposures};
pub use crate::review::sinks::{REDIRECTS_PLAINTEXT, earlier_deletion};
pub use crate::review::{CredentialChanges, NeededApproval, operation_of};

/// The service's interface to a node.
pub mod cluster {
    pub use crate::cluster::{Cluster, ProbeError, Snapshot, SnapshotSource, WriteSnapshot};
}

/// Threads for CPU-heavy work.
pub mod cpu_pool {
    pub use crate::cpu_pool::*;
}

/// Resolves the organization or formation that a request refers to.
pub mod formation_ref {
    pub use crate::formation_ref::*;
}

/// A single node without consensus, for tests of use cases.
#[cfg(any(test, feature = "test-support"))]
pub mod memory {
    pub use crate::memory::*;
}

/// Consistent reads and proposals.
pub mod store {
    pub use crate::store::*;
}

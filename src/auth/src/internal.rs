//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::access::review::NeededApproval;
pub use crate::access::review::sinks::{
    Added, REDIRECTS_PLAINTEXT, added, earlier_deletion, exposures,
};

//! The author and time of a record's last change.

use minicbor::{Decode, Encode};
use serde::Serialize;

/// The author and time of a record's current revision.
///
/// The audit log has the same information, but finding the entry would add a search to every read.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct LastChange {
    /// The principal, as shown in the audit log.
    #[n(0)]
    pub by: String,
    /// Unix time in ms, stamped by the leader.
    #[n(1)]
    pub at: u64,
}

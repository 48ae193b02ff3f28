//! The author and time of a record's last change.

use minicbor::{Decode, Encode};
use serde::Serialize;

/// The author and time of a record's current revision.
///
/// The audit log says the same, but finding the entry would add a search to every read.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct LastChange {
    /// The principal, as the audit log names it.
    #[n(0)]
    pub by: String,
    /// Unix time in ms, stamped by the leader.
    #[n(1)]
    pub at: u64,
}

//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::natural_order::natural_key;
pub use crate::provider_fields::REMOVE_CLIENT_SECRET;
pub use crate::ranges::{OutOfRange, check_ranges};
pub use crate::strict::{Checked, Strict, UnknownField};

/// Reads times as people and devices write them.
pub mod times {
    pub use crate::times::*;
}

//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::formation::preflight::{check_formation, listen_address};

//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::alarm_kinds::AlarmKind;
pub use crate::build_version::{build_version, is_fips_build};

//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

/// The cluster version since which a sink can have the option `deletion_reasons`.
pub const DELETION_REASONS_FROM: u16 = 10;

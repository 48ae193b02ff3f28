//! Takes snapshots of the state, and returns a restored cluster to service.

pub mod recovery_log;
pub mod restored;
pub mod snapshot;

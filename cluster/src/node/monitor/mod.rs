//! The checks that decide whether this node may serve.

pub(crate) mod checks;
pub(super) mod clock;
pub(super) mod consistency;
pub(super) mod corruption;
pub(super) mod database;
pub(super) mod disk_confirmation;
pub(super) mod log_bound;
pub(super) mod network;
pub(super) mod scrub;
pub(super) mod space;
pub(crate) mod watchdog;

//! Connections to devices: access control, dialing, reading and writing, and liveness monitoring.

pub(super) mod access;
pub(super) mod admission;
mod census;
pub(super) mod connection;
pub(super) mod credentials;
pub(super) mod dialing;
pub(super) mod outbox;
pub(super) mod peers;
pub(super) mod ports;
pub(super) mod troubles;
pub(super) mod twins;
pub(super) mod vigil;

//! Connections to devices: access control, dialing, reading and writing, and liveness monitoring.

pub(super) mod access;
pub(super) mod connection;
pub(super) mod dialing;
mod document_counter;
pub(super) mod duplicate_keys;
pub(super) mod enrollment;
pub(super) mod monitor;
pub(super) mod outbox;
pub(super) mod own_certificate;
pub(super) mod peer_errors;
pub(super) mod peers;
pub(super) mod ports;
mod probation;
pub(super) mod shared_port;
pub(super) mod stored_peers;

//! Connections to devices: access control, dialing, reading and writing.

pub(super) mod access;
pub(super) mod connection;
pub(super) mod credentials;
mod crossing;
pub(super) mod dialing;
pub(super) mod duplicate_keys;
pub(super) mod enrollment;
mod occupants;
pub(super) mod outbox;
pub(super) mod own_certificate;
pub(super) mod peer_errors;
pub(super) mod peers;
pub(super) mod ports;
pub(super) mod probation;
pub(super) mod shared_port;
pub(super) mod targets;

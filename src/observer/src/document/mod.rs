//! Per-document logic: validates input from devices, maintains the replica, and builds events.

pub(super) mod chunks;
pub(super) mod event;
pub(super) mod images;
pub(super) mod replica;
pub(super) mod rule;
pub(super) mod stored;

//! Per-document logic: validates input from devices, maintains the replica, and builds events.

pub(super) mod aging;
pub(super) mod event;
pub(super) mod graph;
pub(super) mod images;
pub(super) mod limits;
pub(super) mod replica;
pub(super) mod rule;
pub(crate) mod standalone;
pub(super) mod stored;
pub(super) mod stored_history;
pub(super) mod version;

//! One Automerge document: checks what mesh nodes send of it, keeps its replica, and makes its events.

pub(super) mod chunks;
pub(super) mod event;
pub(super) mod replica;
pub(super) mod rule;
pub(super) mod stored;

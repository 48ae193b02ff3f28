//! What the observation and a device's tracker tell each other about a message.

use std::time::Duration;

use super::outstanding::{Pending, Source};

/// The shape of a message about a document.
#[derive(Clone, Copy)]
pub(crate) struct Mention {
    /// Whether it is one of several entries of a batch.
    pub is_listed: bool,
    pub is_snapshot: bool,
    pub bytes: usize,
}

/// How to treat a message about a document.
#[derive(Clone, Copy)]
pub(crate) struct Handling {
    pub source: Source,
    /// The document's place in the order of IDs, during a check.
    pub(super) position: Option<u64>,
    /// Whether the message is part of a list, even of one with a single entry.
    pub(super) is_listed: bool,
    /// Whether it continues an exchange in which the gateway has requested changes.
    pub(super) is_response: bool,
    pub is_critical: bool,
    /// Whether the device may have got this version while it was connected.
    pub may_be_live: bool,
    /// Whether the link or the gateway is busy, so that the response to an earlier request may be in flight.
    pub is_receiving: bool,
    pub round_trip: Duration,
    /// How long a probe has to wait, because the device may respond with the whole document.
    pub probe_delay: Duration,
}

/// What became of a message about a document.
pub(crate) struct Effect {
    /// Why the document isn't stored; `None` if it is.
    pub pending: Option<Pending>,
    pub has_events: bool,
    /// Whether the device hadn't reported this version before, even if another had.
    pub is_change: bool,
    /// Whether it is a live update of a document that the device doesn't update regularly.
    pub is_irregular: bool,
    /// Whether the device has updated the document lately, and so may be about to do so again.
    pub is_active: bool,
}

//! Replies that the observation passes to the links for delivery to devices.

use std::time::Duration;

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

/// Identifies a connection to a device within its formation.
pub(super) type LinkId = u64;

/// Stands for the link of events that no device has caused. Links are numbered from 1.
pub(crate) const GATEWAY: LinkId = 0;

/// How long an [`Urgency::Deferrable`] reply waits. It has to leave before the probe that follows a write.
pub(crate) const ACK_DELAY: Duration = Duration::from_millis(1500);

/// A sync message about one document, addressed to one link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SyncReply {
    pub link: LinkId,
    pub document: DocumentKey,
    /// The encoded Automerge sync message.
    pub payload: Bytes,
    pub urgency: Urgency,
}

/// The priority with which a reply is sent.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Urgency {
    /// The reply requests or acknowledges a live write. It never waits for the link.
    Live,
    /// Like `Backlog`, for a critical collection.
    Critical,
    /// The reply requests or acknowledges a document that the device listed, or pushed in bulk.
    Backlog,
    /// The reply acknowledges a live write that another is about to follow. The request for that one can take its place.
    Deferrable,
    /// The device has nothing new. The reply is an optional ack that the gateway is up to date.
    Optional,
}

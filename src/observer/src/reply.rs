//! Replies that the observation passes to the links for delivery to devices.

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

/// Identifies a connection to a device within its formation.
pub(super) type LinkId = u64;

/// Stands for the link of events that no device has caused. Links are numbered from 1.
pub(crate) const GATEWAY: LinkId = 0;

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
    /// The device has nothing new. The reply is an optional ack that the gateway is up to date.
    Optional,
}

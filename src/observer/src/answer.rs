//! Answers that the observation hands to the links, to be sent to mesh nodes.

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

/// A connection to a mesh node, numbered by the formation.
pub(super) type LinkId = u64;

/// A sync message about one document, addressed to one link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub link: LinkId,
    pub document: DocumentKey,
    /// The encoded Automerge sync message.
    pub payload: Bytes,
    pub urgency: Urgency,
}

/// How soon an answer is sent.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Urgency {
    /// The node has something for us, or waits to hear that we have it.
    Now,
    /// The node has nothing new; it may like to know that we have everything.
    Courtesy,
}

//! Before and after images: a document's whole content on either side of an event. (ADR 0044)

use minicbor::{Decode, Encode};

/// A document's content before and after one event, as JSON text.
///
/// Each event carries both images, so that it can be delivered, redelivered or dead-lettered on its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Images {
    /// The content after a change. Empty for a snapshot, whose patches are the content, and for a tombstone.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub after: Vec<u8>,
    /// Whether the content after the event is inside peat-node's wrapper.
    #[n(1)]
    pub is_after_wrapped: bool,
    /// The edit that turns the content after the event into the content before it; `None` if the document didn't
    /// exist or was deleted.
    #[n(2)]
    pub before: Option<Splice>,
    /// Whether the content before the event is inside peat-node's wrapper.
    #[n(3)]
    pub is_before_wrapped: bool,
}

impl Images {
    /// Returns the number of content bytes that are stored.
    pub fn bytes(&self) -> usize {
        self.after.len() + self.before.as_ref().map_or(0, |before| before.middle.len())
    }
}

/// An edit that keeps the start and the end of a text, and replaces the rest.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Splice {
    /// The number of bytes kept at the start.
    #[n(0)]
    pub prefix: usize,
    /// The replacement for the bytes in between.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub middle: Vec<u8>,
    /// The number of bytes kept at the end.
    #[n(2)]
    pub suffix: usize,
}

impl Splice {
    /// Returns the smallest splice that turns `from` into `to`.
    pub fn between(from: &[u8], to: &[u8]) -> Self {
        let prefix = from.iter().zip(to).take_while(|(a, b)| a == b).count();
        let from = from.split_at(prefix).1;
        let to = to.split_at(prefix).1;
        let suffix = from.iter().rev().zip(to.iter().rev()).take_while(|(a, b)| a == b).count();
        Self { prefix, middle: to.split_at(to.len() - suffix).0.to_vec(), suffix }
    }

    /// Returns the edited text, or `None` if `from` is too short for this splice.
    pub fn apply(&self, from: &[u8]) -> Option<Vec<u8>> {
        let (start, rest) = from.split_at_checked(self.prefix)?;
        let end = rest.get(rest.len().checked_sub(self.suffix)?..)?;
        Some([start, &self.middle, end].concat())
    }
}

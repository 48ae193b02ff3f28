//! The content that a document had before an event, which its collection's policy keeps. Since version 9. (ADR 0069)

use minicbor::{Decode, Encode};

use super::ClockReading;
use crate::ids::PublicKey;

/// Maximum size of a kept version's JSON, in bytes. A larger version leaves a gap.
pub const PAST_VERSION_BYTES_MAX: usize = 256 << 10;

/// A version that has been superseded. It was current from `from` up to, but not including, `until`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct PastVersion {
    /// Unix time in ms at which the gateway observed it; 0 for the time before the document's creation.
    #[n(0)]
    pub from: u64,
    /// Unix time in ms at which the gateway observed its successor.
    #[n(1)]
    pub until: u64,
    /// The document sequence of the event that produced it.
    #[n(2)]
    pub document_sequence: u64,
    /// The device that sent it.
    #[n(3)]
    pub sender: Option<PublicKey>,
    /// Its JSON; empty if the document didn't exist or was deleted.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub content: Vec<u8>,
    /// Whether the content is inside peat-node's wrapper.
    #[n(5)]
    pub is_wrapped: bool,
    /// What its time field held. Since version 12.
    #[n(6)]
    pub clock_reading: Option<ClockReading>,
    /// Its successor's time by the device's clock, in Unix ms, if that is plausible. Since version 12.
    #[n(7)]
    pub until_device_time: Option<u64>,
}

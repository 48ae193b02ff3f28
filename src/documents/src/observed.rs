//! A version of a document as the gateway observed it, whether it is current, kept by a policy or replayed.

use std::sync::Arc;

use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{ClockReading, Document, PastVersion};

/// What a document was at some time.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Version {
    /// Unix time in ms at which the gateway observed it.
    pub modified: u64,
    /// The document sequence of the event that produced it.
    pub document_sequence: u64,
    /// The device that sent it.
    pub sender: Option<PublicKey>,
    /// Its JSON; `None` if the document didn't exist, or was deleted.
    pub json: Option<Arc<str>>,
    /// What its time field held.
    pub(crate) clock_reading: Option<ClockReading>,
    /// Its successor's time by the device's clock, in Unix ms, if that is plausible.
    pub(crate) until_device_time: Option<u64>,
}

impl Version {
    /// Describes a document's current version, without its content.
    pub(crate) fn of_head(head: &Document) -> Self {
        Self {
            modified: head.last_modified,
            document_sequence: head.document_sequence,
            sender: head.holder,
            clock_reading: head.clock_reading(),
            ..Self::default()
        }
    }

    /// Returns the size of its JSON.
    pub fn bytes(&self) -> usize {
        self.json.as_ref().map_or(0, |json| json.len())
    }
}

impl From<PastVersion> for Version {
    fn from(past: PastVersion) -> Self {
        let unwrapped = past.is_wrapped.then(|| value_wrapper::unwrap_content(&past.content));
        let json = unwrapped.flatten().or_else(|| String::from_utf8(past.content).ok());
        Self {
            modified: past.from,
            document_sequence: past.document_sequence,
            sender: past.sender,
            json: json.filter(|text| !text.is_empty()).map(Into::into),
            clock_reading: past.clock_reading,
            until_device_time: past.until_device_time,
        }
    }
}

/// When a version was superseded, as a Unix time in ms, and its document sequence.
pub(crate) type Position = (u64, u64);

/// The time in the [`Position`] of a current version.
pub(crate) const NOT_SUPERSEDED: u64 = u64::MAX;

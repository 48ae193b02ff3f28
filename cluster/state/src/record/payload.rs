//! What a sink's events contain.

use minicbor::{Decode, Encode};
use serde::Serialize;

/// How an event describes its document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum Payload {
    /// What changed.
    #[default]
    #[n(0)]
    Patches,
    /// The whole document before and after the event.
    #[n(1)]
    State,
}

impl Payload {
    /// Returns the payload's name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Payload::Patches => "patches",
            Payload::State => "state",
        }
    }
}

/// The document fields whose values don't leave the gateway. Each entry is a dotted path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Redaction {
    /// Fields that are removed.
    #[n(0)]
    pub drop: Vec<String>,
    /// Fields whose values are replaced by a keyed hash.
    #[n(1)]
    pub hash: Vec<String>,
}

impl Redaction {
    /// Whether no field is redacted.
    pub fn is_empty(&self) -> bool {
        self.drop.is_empty() && self.hash.is_empty()
    }
}

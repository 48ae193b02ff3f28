//! Items that an earlier release exported, kept so that code written against it still compiles.

use crate::sinks::credentials::{DecodeError, SinkCredentials};

impl SinkCredentials {
    /// Replaced by [`SinkCredentials::from_json`].
    #[doc(hidden)]
    pub fn decode(plaintext: &[u8]) -> Result<Self, &'static str> {
        Self::from_json(plaintext).map_err(|DecodeError| DecodeError::MESSAGE)
    }
}

//! Items that an earlier release exported, kept so that code written against it still compiles.

use crate::sinks::credentials::{DecodeError, SinkCredentials};

impl SinkCredentials {
    /// Replaced by [`SinkCredentials::from_json`].
    #[doc(hidden)]
    pub fn decode(plaintext: &[u8]) -> Result<Self, &'static str> {
        Self::from_json(plaintext).map_err(|DecodeError| DecodeError::MESSAGE)
    }
}

#[doc(hidden)]
impl SinkCredentials {
    pub fn hidden_in(&self, response: &str) -> String {
        self.redact(response)
    }

    pub fn have_certificates(&self) -> bool {
        self.has_certificates()
    }

    pub fn are_sent(&self) -> bool {
        self.has_transmitted_secrets()
    }
}

//! The device code flow (RFC 8628): a user approves in a browser on another machine while the device polls.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The codes of a device code flow (RFC 8628): one to display to the user, and one to poll with.
#[derive(Clone, Deserialize, Serialize, ToSchema)]
pub struct DeviceCode {
    /// The secret with which the device polls.
    pub device_code: String,
    /// The code that the user enters at `verification_uri`.
    pub user_code: String,
    /// The provider's page on which the user enters the code.
    #[serde(alias = "verification_url")]
    pub verification_uri: String,
    /// `verification_uri` with the user code filled in, for a QR code; absent if the provider
    /// offers none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification_uri_complete: Option<String>,
    /// Seconds until both codes expire.
    pub expires_in: u64,
    /// Seconds to wait between polls.
    #[serde(default = "default_interval_s")]
    pub interval: u64,
}

impl fmt::Debug for DeviceCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The codes are credentials, and the complete URI contains one of them.
        formatter
            .debug_struct("DeviceCode")
            .field("verification_uri", &self.verification_uri)
            .field("expires_in", &self.expires_in)
            .field("interval", &self.interval)
            .finish_non_exhaustive()
    }
}

/// The polling interval if the provider doesn't specify one (RFC 8628 §3.2).
fn default_interval_s() -> u64 {
    5
}

/// The result of one poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PollResult<T> {
    /// The user has not decided yet.
    Pending,
    /// Like `Pending`, but the device must add five seconds to its polling interval.
    SlowDown,
    /// The user has approved.
    Done(T),
}

impl<T> PollResult<T> {
    /// Maps the value of `Done`, and keeps the other variants.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> PollResult<U> {
        match self {
            Self::Pending => PollResult::Pending,
            Self::SlowDown => PollResult::SlowDown,
            Self::Done(value) => PollResult::Done(convert(value)),
        }
    }
}

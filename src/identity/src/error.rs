//! Credential verification errors.

/// Why a credential was not accepted. Messages never contain secrets, so they are safe to display and log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The credential is forged, expired, revoked or intended for another service. Retrying won't help.
    #[error("{0}")]
    Rejected(String),
    /// A server that verification depends on did not respond. The same credential may be accepted later.
    #[error("{0}")]
    Unavailable(String),
    /// The provider's settings are invalid. An administrator must change them.
    #[error("{0}")]
    Misconfigured(String),
}

/// A provider's setting that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{setting} {why}")]
pub struct InvalidSetting {
    /// The setting's name in the API.
    pub setting: &'static str,
    /// What is wrong, as the rest of a sentence that starts with the name.
    pub why: String,
}

impl InvalidSetting {
    pub(crate) fn new(setting: &'static str, why: impl Into<String>) -> Self {
        Self { setting, why: why.into() }
    }
}

impl From<InvalidSetting> for Error {
    fn from(invalid: InvalidSetting) -> Self {
        Self::Misconfigured(invalid.to_string())
    }
}

//! Why a provider's response is rejected.

use super::assertion_error::AssertionError;
use super::xml::XmlError;
use crate::Error;

/// Why a response was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// No key in the metadata made the signature. Newer metadata may have the key.
    #[error(
        "the signature isn't the provider's, or the XML was modified after signing; if the provider has a new \
         key, store its new metadata or set metadata_url"
    )]
    UnknownKey,
    /// A ciphertext that no signature covers didn't yield a signed assertion. Newer metadata may have the key.
    /// Neither the message nor the time of the response may reveal which step failed.
    #[error(
        "its encrypted assertion can't be decrypted, or isn't signed by the provider: check that the provider \
         encrypts for the gateway's current certificate, and signs with SHA-256 and a key in its metadata"
    )]
    Undecryptable,
    /// Any other reason.
    #[error("{0}")]
    Invalid(String),
}

impl From<String> for Rejection {
    fn from(why: String) -> Self {
        Self::Invalid(why)
    }
}

impl From<&str> for Rejection {
    fn from(why: &str) -> Self {
        Self::Invalid(why.to_owned())
    }
}

impl From<XmlError> for Rejection {
    fn from(error: XmlError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<AssertionError> for Rejection {
    fn from(error: AssertionError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<Rejection> for Error {
    fn from(why: Rejection) -> Self {
        Self::Rejected(format!("the SAML response was rejected: {why}"))
    }
}

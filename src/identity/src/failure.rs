//! Why a provider can't be used.

use std::fmt;

use crate::Error;

/// Why a provider can't be used. Unlike an error's message, it contains no URLs, so it may be shown to anyone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Cause {
    /// A server's TLS certificate failed verification.
    Untrusted,
    /// A server didn't respond, or returned an error.
    Unreachable,
    /// The settings, or a document that the provider publishes, can't be used.
    Misconfigured,
}

impl fmt::Display for Cause {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Untrusted => "TLS certificate not trusted",
            Self::Unreachable => "unreachable",
            Self::Misconfigured => "misconfigured",
        })
    }
}

/// An error and its cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct Failure<E = Error> {
    /// The category that health checks report.
    pub cause: Cause,
    /// The error that a sign-in would fail with.
    pub error: E,
}

impl<E> Failure<E> {
    /// Attributes an error to a cause.
    pub fn new(cause: Cause, error: E) -> Self {
        Self { cause, error }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Unavailable(_) => Self::new(Cause::Unreachable, error),
            Error::Rejected(_) | Error::Misconfigured(_) => Self::new(Cause::Misconfigured, error),
        }
    }
}

//! The ways in which a request fails.

use thiserror::Error;

/// A failed request.
#[derive(Clone, Debug, Error)]
pub enum Error {
    /// The URL, the token or the request is invalid, so nothing was sent.
    #[error("{0}")]
    Usage(String),
    /// No node was reachable, so the request had no effect.
    #[error("could not reach {urls}: {reason}")]
    Unreachable {
        /// The URLs that were tried.
        urls: String,
        /// The error from the last URL that was tried.
        reason: String,
    },
    /// The connection was lost after a write was sent, or its response was incomplete, so the write may have been applied.
    #[error("the connection to {url} was lost; the outcome is unknown: {reason}")]
    Lost {
        /// The URL that the write was sent to.
        url: String,
        /// A description of the connection error.
        reason: String,
    },
    /// The gateway responded with a problem document.
    #[error("{detail} ({code})")]
    Problem {
        /// The HTTP status code of the response.
        status: u16,
        /// The stable error code, as listed in `docs/reference/errors.md`.
        code: String,
        /// The human-readable reason.
        detail: String,
    },
    /// The response doesn't conform to the API.
    #[error("unexpected response from {url}: {reason}")]
    Unexpected {
        /// The URL that returned the response.
        url: String,
        /// What is wrong with the response.
        reason: String,
    },
}

impl Error {
    /// Returns the gateway's error code, if the gateway rejected the request.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Problem { code, .. } => Some(code),
            _ => None,
        }
    }

    /// Returns whether a write may have been applied despite this error.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::Lost { .. } => true,
            // An internal error (500) can occur after the commit. A proxy returns 502 or 504 if it has forwarded the
            // request and got no response.
            Self::Problem { status, code, .. } => {
                code == "unknown_outcome" || matches!(status, 500 | 502 | 504)
            }
            _ => false,
        }
    }
}

/// Returns the root cause. reqwest's own message reports only that a request failed, and its URL.
pub(crate) fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

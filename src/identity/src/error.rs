//! Why a proof was not taken.

/// Why a proof was not taken. Messages never quote a secret, so they may be shown and logged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The proof is forged, ended, revoked or meant for another service. Showing it again won't help.
    #[error("{0}")]
    Refused(String),
    /// A server that the check depends on gave no answer. The same proof may be taken later.
    #[error("{0}")]
    Unavailable(String),
    /// The provider's settings can't work. An administrator must change them.
    #[error("{0}")]
    Misconfigured(String),
}

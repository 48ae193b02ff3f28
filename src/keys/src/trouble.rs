//! The failures of a key provider.

/// Why a provider failed to wrap or unwrap a data key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    /// The provider doesn't answer, or can't serve now.
    Unavailable(String),
    /// The provider says that this key doesn't open the wrapped data key.
    Refused(String),
    /// The provider says that the key is disabled, deleted or forbidden. Unlike in an outage,
    /// cached data keys must not be used on.
    Denied(String),
}

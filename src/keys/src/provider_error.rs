//! Key provider errors.

/// Why a provider failed to wrap or unwrap a data key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProviderError {
    /// The provider is unreachable or temporarily unable to serve requests.
    Unavailable(String),
    /// The provider reports that this key can't unwrap the data key.
    Rejected(String),
    /// The provider reports that the key is disabled or deleted, or denies access to it. Unlike during an
    /// outage, cached data keys must not be used as a fallback.
    #[cfg_attr(
        not(any(test, feature = "aws-kms", feature = "vault")),
        expect(dead_code, reason = "only remote providers deny access")
    )]
    Denied(String),
}

//! The contents of a verified credential.

use crate::Claims;

/// A user or machine that a provider has authenticated.
#[derive(Clone, Debug, PartialEq)]
pub struct Identity {
    /// The provider's stable ID for the subject.
    pub subject: String,
    /// The name used in role bindings and the audit log, such as a verified email address.
    pub name: String,
    /// The subject's groups at the provider.
    pub groups: Vec<String>,
    /// All claims in the credential, for admission rules.
    pub claims: Claims,
    /// A hash that is the same for every encoding of a credential, so that a replay can be rejected.
    pub proof_hash: [u8; 32],
    /// Unix time in ms at which the credential stops being accepted, including the clock skew tolerance.
    pub valid_until_ms: u64,
}

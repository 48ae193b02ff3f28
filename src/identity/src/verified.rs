//! What a proof says, once it is checked.

/// What a provider says of a subject: a token's claims, an assertion's attributes, or a certificate's fields.
pub type Claims = serde_json::Map<String, serde_json::Value>;

/// A person or machine that a provider vouches for.
#[derive(Clone, Debug, PartialEq)]
pub struct Identity {
    /// The provider's lasting id of the subject.
    pub subject: String,
    /// The name that roles are bound to and that the audit log shows, such as a verified e-mail address.
    pub name: String,
    /// The provider's groups that the subject is in.
    pub groups: Vec<String>,
    /// All that the proof says, for admission rules.
    pub claims: Claims,
    /// Is the same for every spelling of one proof, so that a second use can be refused.
    pub proof_hash: [u8; 32],
    /// Unix time in ms from which on the proof is refused, the allowance for wrong clocks included.
    pub valid_until_ms: u64,
}

//! Admission rules: what a device gets that shows a proof from its organisation's identity provider.

use minicbor::{Decode, Encode};

use super::{Stamp, Tier};
use crate::ids::{AppId, Hash32, ScopedId};

/// Most rules of one organisation; a further one is refused.
pub const RULES_MAX: usize = 256;
/// Most bytes of a rule's condition as JSON.
pub const RULE_CONDITION_BYTES_MAX: usize = 16 << 10;
/// Most bytes of a rule's label.
pub const RULE_LABEL_BYTES_MAX: usize = 256;

/// A stored admission rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdmissionRule {
    /// The rule's id, with its organisation.
    #[n(0)]
    pub id: ScopedId,
    /// What the rule says.
    #[n(1)]
    pub terms: RuleTerms,
    /// The principal that changed the rule last, and when.
    #[n(2)]
    pub stamp: Stamp,
}

/// What an admission rule says.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RuleTerms {
    /// What the rule is for; may be empty.
    #[n(0)]
    pub label: String,
    /// The only formation that the rule applies to. The rule is deleted with that formation.
    #[n(1)]
    pub app_id: Option<AppId>,
    /// The only provider whose proofs the rule applies to.
    #[n(2)]
    pub idp_id: Option<String>,
    /// Rules with lower numbers are tried first.
    #[n(3)]
    pub priority: u32,
    /// The condition on claims as JSON, which `apply` doesn't read.
    #[n(4)]
    pub condition: String,
    /// What a matching device gets; `None` denies the device.
    #[n(5)]
    pub allows: Option<Allowance>,
}

impl RuleTerms {
    /// Whether the rule applies in this formation.
    pub fn covers_formation(&self, app: &AppId) -> bool {
        self.app_id.as_ref().is_none_or(|only| only == app)
    }

    /// Whether the rule applies to proofs of this provider.
    pub fn covers_provider(&self, idp_id: &str) -> bool {
        self.idp_id.as_ref().is_none_or(|only| only == idp_id)
    }
}

/// What an admission rule gives a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Allowance {
    /// The device's place in the mesh's hierarchy.
    #[n(0)]
    pub tier: Tier,
    /// Bits of [`super::permission`].
    #[n(1)]
    pub permissions: u8,
    /// How long the certificate is valid, ms; `None` is as long as the formation says.
    #[n(2)]
    pub certificate_validity_ms: Option<u64>,
}

/// Whose proof let a device in, and by which rule. The proof and its claims aren't stored.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Voucher {
    /// The organisation's provider that made the proof.
    #[n(0)]
    pub idp_id: String,
    /// The person or machine that the proof names.
    #[n(1)]
    pub name: String,
    /// The kind of proof: `oidc`, `saml` or `certificate`.
    #[n(2)]
    pub method: String,
    /// The hash by which a second use of the proof is refused.
    #[n(3)]
    pub proof_hash: Hash32,
    /// The rule that admitted the device.
    #[n(4)]
    pub rule_id: String,
}

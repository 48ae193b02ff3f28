//! Admission rules: what a device is granted when it presents a credential from its organization's
//! identity provider.

use minicbor::{Decode, Encode};

use super::{Stamp, Tier};
use crate::ids::{AppId, ScopedId};

/// Maximum number of rules per organization; more are rejected.
pub const RULES_MAX: usize = 256;
/// Maximum size in bytes of a rule's condition as JSON.
pub const RULE_CONDITION_BYTES_MAX: usize = 16 << 10;
/// Maximum size in bytes of a rule's label.
pub const RULE_LABEL_BYTES_MAX: usize = 256;

/// A stored admission rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdmissionRule {
    /// The rule's ID, with its organization.
    #[n(0)]
    pub id: ScopedId,
    /// The rule's definition.
    #[n(1)]
    pub terms: RuleTerms,
    /// The principal that changed the rule last, and when.
    #[n(2)]
    pub stamp: Stamp,
}

/// The definition of an admission rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RuleTerms {
    /// A description of the rule; may be empty.
    #[n(0)]
    pub label: String,
    /// The only formation that the rule applies to. The rule is deleted with that formation.
    #[n(1)]
    pub app_id: Option<AppId>,
    /// The only provider whose credentials the rule applies to.
    #[n(2)]
    pub idp_id: Option<String>,
    /// Rules with lower numbers are evaluated first.
    #[n(3)]
    pub priority: u32,
    /// The condition on claims as JSON, which `apply` doesn't read.
    #[n(4)]
    pub condition: String,
    /// What a matching device is granted; `None` denies the device.
    #[n(5)]
    pub allows: Option<RuleGrant>,
}

impl RuleTerms {
    /// Whether the rule applies in this formation.
    pub fn covers_formation(&self, app: &AppId) -> bool {
        self.app_id.as_ref().is_none_or(|only| only == app)
    }

    /// Whether the rule applies to credentials from this provider.
    pub fn covers_provider(&self, idp_id: &str) -> bool {
        self.idp_id.as_ref().is_none_or(|only| only == idp_id)
    }
}

/// What an admission rule grants a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RuleGrant {
    /// The device's level in the mesh's hierarchy.
    #[n(0)]
    pub tier: Tier,
    /// Bits of [`super::permission`].
    #[n(1)]
    pub permissions: u8,
    /// The certificate's validity period, in ms; `None` uses the formation's setting.
    #[n(2)]
    pub certificate_validity_ms: Option<u64>,
}

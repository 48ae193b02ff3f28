//! Requests on admission rules.

use minicbor::{Decode, Encode};

use crate::ids::OrgId;
use crate::record::RuleTerms;

/// Creates, replaces or deletes an admission rule.
///
/// Refused: `organization_not_found`, `formation_not_found`, `not_found`, `already_exists`, `precondition_failed`,
/// `invalid_rule`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRule {
    /// The organisation that owns the rule.
    #[n(0)]
    pub org_id: OrgId,
    /// The rule's id: a ULID that the node made which proposed the creation.
    #[n(1)]
    pub rule_id: String,
    /// What becomes of the rule.
    #[n(2)]
    pub change: RuleChange,
    /// The revision that an existing rule must have; `None` takes any.
    #[n(3)]
    pub expected_revision: Option<u64>,
}

/// What becomes of an admission rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RuleChange {
    /// The rule is new.
    #[n(0)]
    Create(#[n(0)] RuleTerms),
    /// The rule gets other terms.
    #[n(1)]
    Replace(#[n(0)] RuleTerms),
    /// The rule ends. Devices that it admitted stay.
    #[n(2)]
    Delete,
}

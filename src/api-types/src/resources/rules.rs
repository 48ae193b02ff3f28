//! API types for admission rules.

use crate::identity::rules::RuleCondition;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use crate::{StampView, TierName};

/// The effect of a rule on a device whose credential matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleEffect {
    /// The device is issued a certificate.
    #[default]
    Allow,
    /// The device is denied, regardless of later rules.
    Deny,
}

/// An admission rule. Its condition is either `when`, or `claim_key` with `claim_value`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleBody {
    /// The condition on the credential's claims.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when: Option<RuleCondition>,
    /// The claim that must equal, or contain, `claim_value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim_key: Option<String>,
    /// The value that `claim_key` must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim_value: Option<String>,
    /// Whether a matching device is allowed or denied.
    #[serde(default)]
    pub effect: RuleEffect,
    /// The tier of admitted devices. Required for an allow rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tier: Option<TierName>,
    /// The permissions of admitted devices, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    #[serde(default, skip_serializing_if = "is_default")]
    pub permissions: u32,
    /// The lifetime of admitted devices' certificates in ms. Default: the formation's setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_validity_ms: Option<u64>,
    /// The rule's priority. Lower numbers are evaluated first; at equal priority, deny rules come first.
    /// Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// Limits the rule to one formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Limits the rule to credentials from one provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idp_id: Option<String>,
    /// The purpose of the rule; at most 256 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub label: String,
}

/// A stored admission rule.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct RuleView {
    /// Identifies the rule in paths and in the audit log.
    pub rule_id: String,
    /// The organization that owns the rule.
    pub org_id: String,
    /// The purpose of the rule.
    pub label: String,
    /// The formation that the rule is limited to; null means all formations.
    pub app_id: Option<String>,
    /// The provider that the rule is limited to; null means all providers.
    pub idp_id: Option<String>,
    /// The rule's priority. Lower numbers are evaluated first.
    pub priority: u32,
    /// Whether a matching device is allowed or denied.
    pub effect: RuleEffect,
    /// The condition on the credential's claims.
    pub when: RuleCondition,
    /// A human-readable form of the condition.
    pub summary: String,
    /// The tested claim; null unless the condition is a single equality.
    pub claim_key: Option<String>,
    /// The value that `claim_key` must have; null unless the condition is a single equality.
    pub claim_value: Option<String>,
    /// The tier of admitted devices; null for a deny rule.
    pub tier: Option<TierName>,
    /// The permissions of admitted devices, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    pub permissions: u32,
    /// The lifetime of admitted devices' certificates in ms; null means the formation's setting.
    pub certificate_validity_ms: Option<u64>,
    #[serde(flatten)]
    pub stamp: StampView,
}

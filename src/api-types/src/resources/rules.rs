//! API types for admission rules.

use peat_gateway_control::Error;
use peat_gateway_control::enrollment::rules::Rule;
use peat_gateway_identity::rules::Written;
use peat_gateway_state::ids::{AppId, ScopedId};
use peat_gateway_state::record::{AdmissionRule, Allowance, RuleTerms};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::certificates::{Rights, TierName};
use super::grants::StampView;

const PRIORITY_DEFAULT: u32 = 100;

/// The effect of a rule on a device whose credential matches.
#[derive(Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RuleEffect {
    /// The device is issued a certificate.
    #[default]
    Allow,
    /// The device is denied, regardless of later rules.
    Deny,
}

/// An admission rule. Its condition is either `when`, or `claim_key` with `claim_value`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RuleBody {
    /// The condition on the credential's claims.
    pub(crate) when: Option<Written>,
    /// The claim that must equal, or contain, `claim_value`.
    pub(crate) claim_key: Option<String>,
    /// The value that `claim_key` must have.
    pub(crate) claim_value: Option<String>,
    /// Whether a matching device is allowed or denied.
    #[serde(default)]
    pub(crate) effect: RuleEffect,
    /// The tier of admitted devices. Required for an allow rule.
    pub(crate) tier: Option<TierName>,
    /// The permissions of admitted devices, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    #[serde(default)]
    pub(crate) permissions: u32,
    /// The lifetime of admitted devices' certificates in ms. Default: the formation's setting.
    pub(crate) certificate_validity_ms: Option<u64>,
    /// The rule's priority. Lower numbers are evaluated first; at equal priority, deny rules come first.
    /// Default: 100.
    pub(crate) priority: Option<u32>,
    /// Limits the rule to one formation.
    pub(crate) app_id: Option<String>,
    /// Limits the rule to credentials from one provider.
    pub(crate) idp_id: Option<String>,
    /// The purpose of the rule; at most 256 bytes.
    #[serde(default)]
    pub(crate) label: String,
}

impl RuleBody {
    pub(crate) fn terms(self) -> Result<RuleTerms, Error> {
        let (pointer, written) = match (self.when, self.claim_key, self.claim_value) {
            (Some(when), None, None) => ("/when", when),
            (None, Some(key), Some(value)) => ("/claim_key", Written::equality(key, value)),
            _ => {
                return Err(invalid(
                    "/when",
                    "specify either `when`, or `claim_key` with `claim_value`",
                ));
            }
        };
        written.checked().map_err(|why| invalid(pointer, why))?;
        let allows = match (
            self.effect,
            self.tier,
            Rights::on_wire(self.permissions)?,
            self.certificate_validity_ms,
        ) {
            (RuleEffect::Allow, Some(tier), permissions, certificate_validity_ms) => {
                Some(Allowance { tier: tier.into(), permissions, certificate_validity_ms })
            }
            (RuleEffect::Allow, None, ..) => {
                return Err(invalid("/tier", "an allow rule needs a tier"));
            }
            (RuleEffect::Deny, None, 0, None) => None,
            (RuleEffect::Deny, ..) => {
                return Err(invalid(
                    "/effect",
                    "a deny rule can't have a tier, permissions or validity",
                ));
            }
        };
        let app_id = self.app_id.map(|id| AppId::parse(&id).map_err(|why| invalid("/app_id", why)));
        let idp_id =
            self.idp_id.map(|id| ScopedId::new(None, &id).map_err(|why| invalid("/idp_id", why)));
        Ok(RuleTerms {
            label: self.label,
            app_id: app_id.transpose()?,
            idp_id: idp_id.transpose()?.map(|name| name.id),
            priority: self.priority.unwrap_or(PRIORITY_DEFAULT),
            condition: serde_json::to_string(&written).map_err(Error::internal)?,
            allows,
        })
    }
}

fn invalid(pointer: &str, why: impl std::fmt::Display) -> Error {
    Error::field("invalid_rule", pointer, format!("invalid rule: {why}"))
}

/// A stored admission rule.
#[derive(Serialize, ToSchema)]
pub(crate) struct RuleView {
    /// Identifies the rule in paths and in the audit log.
    pub(crate) rule_id: String,
    /// The organization that owns the rule.
    pub(crate) org_id: String,
    /// The purpose of the rule.
    pub(crate) label: String,
    /// The formation that the rule is limited to; null means all formations.
    pub(crate) app_id: Option<String>,
    /// The provider that the rule is limited to; null means all providers.
    pub(crate) idp_id: Option<String>,
    /// The rule's priority. Lower numbers are evaluated first.
    pub(crate) priority: u32,
    /// Whether a matching device is allowed or denied.
    pub(crate) effect: RuleEffect,
    /// The condition on the credential's claims.
    pub(crate) when: Written,
    /// A human-readable form of the condition.
    pub(crate) summary: String,
    /// The tested claim; null unless the condition is a single equality.
    pub(crate) claim_key: Option<String>,
    /// The value that `claim_key` must have; null unless the condition is a single equality.
    pub(crate) claim_value: Option<String>,
    /// The tier of admitted devices; null for a deny rule.
    pub(crate) tier: Option<TierName>,
    /// The permissions of admitted devices, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    pub(crate) permissions: u32,
    /// The lifetime of admitted devices' certificates in ms; null means the formation's setting.
    pub(crate) certificate_validity_ms: Option<u64>,
    #[serde(flatten)]
    pub(crate) stamp: StampView,
}

impl From<Rule> for RuleView {
    fn from(Rule { stored, written, condition }: Rule) -> Self {
        let AdmissionRule { id, terms, stamp } = stored;
        let (claim_key, claim_value) = written.as_equality().unzip();
        Self {
            rule_id: id.id,
            org_id: id.org.map(|org| org.to_string()).unwrap_or_default(),
            label: terms.label,
            app_id: terms.app_id.map(|app| app.to_string()),
            idp_id: terms.idp_id,
            priority: terms.priority,
            effect: terms.allows.map_or(RuleEffect::Deny, |_| RuleEffect::Allow),
            when: written,
            summary: condition.to_string(),
            claim_key,
            claim_value,
            tier: terms.allows.map(|given| given.tier.into()),
            permissions: terms.allows.map_or(0, |given| Rights::shown(given.permissions)),
            certificate_validity_ms: terms.allows.and_then(|given| given.certificate_validity_ms),
            stamp: stamp.into(),
        }
    }
}

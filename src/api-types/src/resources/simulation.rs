//! API types for simulating admission rules.

use crate::identity::Claims;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{RuleVerdict, RuleView};

/// The input of a simulation of the admission rules: one of `claims`, `token`, `assertion` and
/// `certificate`.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SimulationBody {
    /// The formation that the device would enroll in.
    pub app_id: String,
    /// The provider that issued the credential. With `claims` and no provider, the rules of all providers apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idp_id: Option<String>,
    /// Claims to evaluate directly, without verifying a credential.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<HashMap<String, Value>>)]
    pub claims: Option<Claims>,
    /// A token issued by an OpenID provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// A SAML response or assertion in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assertion: Option<String>,
    /// A client certificate as PEM, followed by its intermediates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

redacted_debug!(SimulationBody { app_id, idp_id, claims, certificate });

/// The decision that the admission rules would make.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SimulationView {
    /// Whether the rules admit the device. The enrollment policy, quotas and earlier uses of the credential
    /// are not considered.
    pub admitted: bool,
    /// A human-readable explanation of the decision.
    pub reason: String,
    /// The deciding rule; null if no rule matches.
    pub rule_id: Option<String>,
    /// The user or machine that the credential identifies.
    pub name: Option<String>,
    /// The provider whose rules were evaluated.
    pub idp_id: Option<String>,
    /// The claims that the rules were evaluated against.
    #[schema(value_type = HashMap<String, Value>)]
    pub claims: Claims,
    /// All rules in evaluation order; empty if the credential itself is rejected.
    pub rules: Vec<TriedRule>,
}

/// The result of one rule in a simulation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TriedRule {
    /// The stored rule.
    pub rule: RuleView,
    /// Whether the rule matches the claims, or why it doesn't.
    pub verdict: RuleVerdict,
    /// Whether this is the first rule that matches.
    pub decides: bool,
    /// The tested claims that are missing or can't be compared.
    pub missing_claims: Vec<String>,
}

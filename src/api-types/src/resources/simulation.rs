//! API types for simulating admission rules.

use peat_gateway_control::enrollment::rules::{Simulation, Verdict};
use peat_gateway_identity::Claims;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rules::RuleView;

/// The input of a simulation of the admission rules: one of `claims`, `token`, `assertion` and
/// `certificate`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SimulationBody {
    /// The formation that the device would enroll in.
    pub(crate) app_id: String,
    /// The provider that issued the credential. With `claims` and no provider, the rules of all providers apply.
    pub(crate) idp_id: Option<String>,
    /// Claims to evaluate directly, without verifying a credential.
    #[schema(value_type = Option<HashMap<String, Value>>)]
    pub(crate) claims: Option<Claims>,
    /// A token issued by an OpenID provider.
    pub(crate) token: Option<String>,
    /// A SAML response or assertion in base64.
    pub(crate) assertion: Option<String>,
    /// A client certificate as PEM, followed by its intermediates.
    pub(crate) certificate: Option<String>,
}

/// The decision that the admission rules would make.
#[derive(Serialize, ToSchema)]
pub(crate) struct SimulationView {
    /// Whether the rules admit the device. The enrollment policy, quotas and earlier uses of the credential
    /// are not considered.
    pub(crate) admitted: bool,
    /// A human-readable explanation of the decision.
    pub(crate) reason: String,
    /// The deciding rule; null if no rule matches.
    pub(crate) rule_id: Option<String>,
    /// The user or machine that the credential identifies.
    pub(crate) name: Option<String>,
    /// The provider whose rules were evaluated.
    pub(crate) idp_id: Option<String>,
    /// The claims that the rules were evaluated against.
    #[schema(value_type = HashMap<String, Value>)]
    pub(crate) claims: Claims,
    /// All rules in evaluation order; empty if the credential itself is rejected.
    pub(crate) rules: Vec<TriedRule>,
}

/// The result of one rule in a simulation.
#[derive(Serialize, ToSchema)]
pub(crate) struct TriedRule {
    /// The stored rule.
    pub(crate) rule: RuleView,
    /// Whether the rule matches the claims, or why it doesn't.
    pub(crate) verdict: Verdict,
    /// Whether this is the first rule that matches.
    pub(crate) decides: bool,
    /// The tested claims that are missing or can't be compared.
    pub(crate) missing_claims: Vec<String>,
}

impl From<Simulation> for SimulationView {
    fn from(simulation: Simulation) -> Self {
        let Simulation { refusal, name, idp_id, claims, deciding, verdicts } = simulation;
        let admitted = deciding.as_ref().is_some_and(|rule| rule.stored.terms.allows.is_some());
        let reason = refusal.unwrap_or_else(|| match &deciding {
            Some(rule) if admitted => format!("admitted, because {}", rule.condition),
            Some(rule) => format!("denied, because {}", rule.condition),
            None => "denied, because no rule matches".to_owned(),
        });
        let rule_id = deciding.map(|rule| rule.stored.id.id);
        let tried = verdicts.into_iter().map(|(rule, verdict)| TriedRule {
            verdict,
            decides: rule_id.as_ref() == Some(&rule.stored.id.id),
            missing_claims: rule.condition.missing_claims(&claims),
            rule: rule.into(),
        });
        Self { rules: tried.collect(), admitted, reason, rule_id, name, idp_id, claims }
    }
}

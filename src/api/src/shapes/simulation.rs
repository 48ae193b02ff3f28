//! The JSON of a trial of the admission rules.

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
    /// The formation that the device would enrol in.
    pub(crate) app_id: String,
    /// The provider of the proof. With plain claims and no provider, the rules of all providers apply.
    pub(crate) idp_id: Option<String>,
    /// Claims to evaluate directly, without verifying a proof.
    #[schema(value_type = Option<HashMap<String, Value>>)]
    pub(crate) claims: Option<Claims>,
    /// A token of an OpenID provider.
    pub(crate) token: Option<String>,
    /// A SAML response or assertion in base64.
    pub(crate) assertion: Option<String>,
    /// A client certificate as PEM, followed by its intermediates.
    pub(crate) certificate: Option<String>,
}

/// The decision that the admission rules would make.
#[derive(Serialize, ToSchema)]
pub(crate) struct SimulationView {
    /// Whether the rules admit the device. Policy, quotas and an earlier use of the proof aren't considered.
    pub(crate) admitted: bool,
    /// The decision in words.
    pub(crate) reason: String,
    /// The rule that decides; null where none matches.
    pub(crate) rule_id: Option<String>,
    /// The person or machine that the proof names.
    pub(crate) name: Option<String>,
    /// The provider whose rules were tried.
    pub(crate) idp_id: Option<String>,
    /// The claims that the rules saw.
    #[schema(value_type = HashMap<String, Value>)]
    pub(crate) claims: Claims,
    /// Every rule in the order of evaluation; none where the proof itself is refused.
    pub(crate) rules: Vec<TriedRule>,
}

/// One rule's part in a simulation.
#[derive(Serialize, ToSchema)]
pub(crate) struct TriedRule {
    /// The rule as it is stored.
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

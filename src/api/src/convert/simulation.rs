//! Conversions for simulations of admission rules.

use peat_gateway_api_types::{SimulationView, TriedRule};
use peat_gateway_control::enrollment::rules::Simulation;

use super::rules::rule_view;

/// Describes the result of a simulation, rule by rule.
pub(crate) fn simulation_view(simulation: Simulation) -> SimulationView {
    let Simulation { rejection, name, idp_id, claims, deciding, verdicts } = simulation;
    let admitted = deciding.as_ref().is_some_and(|rule| rule.stored.terms.allows.is_some());
    let reason = rejection.unwrap_or_else(|| match &deciding {
        Some(rule) if admitted => format!("admitted, because {}", rule.condition),
        Some(rule) => format!("denied, because {}", rule.condition),
        None => "denied, because no rule matches".to_owned(),
    });
    let rule_id = deciding.map(|rule| rule.stored.id.id);
    let results = verdicts.into_iter().map(|(rule, verdict)| TriedRule {
        verdict,
        decides: rule_id.as_ref() == Some(&rule.stored.id.id),
        missing_claims: rule.condition.missing_claims(&claims),
        rule: rule_view(rule),
    });
    SimulationView { rules: results.collect(), admitted, reason, rule_id, name, idp_id, claims }
}

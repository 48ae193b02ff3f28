//! Conversions for admission rules.

use peat_gateway_api_types::{Rights, RuleBody, RuleEffect, RuleView};
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::rules::Rule;
use peat_gateway_identity::rules::RuleCondition;
use peat_gateway_state::ids::{AppId, ScopedId};
use peat_gateway_state::record::{AdmissionRule, RuleGrant, RuleTerms};

use super::certificates::mesh_permissions;

const PRIORITY_DEFAULT: u32 = 100;

/// Validates a rule and converts it to its stored form.
pub(crate) fn rule_terms(body: RuleBody) -> Result<RuleTerms, Error> {
    let (pointer, written) = match (body.when, body.claim_key, body.claim_value) {
        (Some(when), None, None) => ("/when", when),
        (None, Some(key), Some(value)) => ("/claim_key", RuleCondition::equality(key, value)),
        _ => {
            return Err(invalid(
                "/when",
                "specify either `when`, or `claim_key` with `claim_value`",
            ));
        }
    };
    written.compile().map_err(|error| invalid(pointer, error))?;
    let allows = match (
        body.effect,
        body.tier,
        mesh_permissions(body.permissions)?,
        body.certificate_validity_ms,
    ) {
        (RuleEffect::Allow, Some(tier), permissions, certificate_validity_ms) => {
            Some(RuleGrant { tier: tier.into(), permissions, certificate_validity_ms })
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
    let app_id = body.app_id.map(|id| AppId::parse(&id).map_err(|error| invalid("/app_id", error)));
    let idp_id =
        body.idp_id.map(|id| ScopedId::new(None, &id).map_err(|error| invalid("/idp_id", error)));
    Ok(RuleTerms {
        label: body.label,
        app_id: app_id.transpose()?,
        idp_id: idp_id.transpose()?.map(|name| name.id),
        priority: body.priority.unwrap_or(PRIORITY_DEFAULT),
        condition: serde_json::to_string(&written).map_err(Error::internal)?,
        allows,
    })
}

fn invalid(pointer: &str, cause: impl std::fmt::Display) -> Error {
    Error::field("invalid_rule", pointer, format!("invalid rule: {cause}"))
}

/// Describes a stored rule.
pub(crate) fn rule_view(Rule { stored, written, condition }: Rule) -> RuleView {
    let AdmissionRule { id, terms, stamp } = stored;
    let (claim_key, claim_value) = written.as_equality().unzip();
    RuleView {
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
        tier: terms.allows.map(|allowance| allowance.tier.into()),
        permissions: terms
            .allows
            .map_or(0, |allowance| Rights::permissions_from_mesh(allowance.permissions)),
        certificate_validity_ms: terms
            .allows
            .and_then(|allowance| allowance.certificate_validity_ms),
        stamp: stamp.into(),
    }
}

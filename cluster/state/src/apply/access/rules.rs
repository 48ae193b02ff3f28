//! Admission rules. Conditions are evaluated before a certificate is proposed; `apply` checks that the
//! result is still valid.

use super::rows;
use crate::apply::work::{ApplyContext, Decided, check_revision, reject};
use crate::command::{Actor, ChangeRule, RuleChange, SignedCertificate};
use crate::ids::{AppId, OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{
    AdmissionRule, Attestation, Provider, RULE_CONDITION_BYTES_MAX, RULE_LABEL_BYTES_MAX,
    RULES_MAX, RuleTerms, permission,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Creates, replaces or deletes a rule.
pub(in crate::apply) fn change_rule(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: ChangeRule,
) -> Decided {
    let ChangeRule { org_id, rule_id, change, expected_revision } = command;
    work.parent_organization(&org_id)?;
    let id = within(&org_id, &rule_id);
    if let RuleChange::Create(_) = change {
        rows::check_new::<AdmissionRule>(work, &id, RULES_MAX)?;
    } else {
        check_revision(
            expected_revision,
            rows::existing::<AdmissionRule>(work, &id)?.stamp.revision,
        )?;
    }
    record_change(work, &org_id)?;
    let (RuleChange::Create(terms) | RuleChange::Replace(terms)) = change else {
        return rows::delete::<AdmissionRule>(work, &id);
    };
    check_terms(work, &org_id, &terms)?;
    let rule = AdmissionRule { id, terms, stamp: rows::stamp(work, actor) };
    rows::put(work, &rule.id, &rule)?;
    Ok(Outcome::Rule(Box::new(rule)))
}

/// Deletes the rules of a deleted formation, which must not admit devices to a later formation of
/// the same ID.
pub(in crate::apply) fn delete_rules(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
) -> Decided<()> {
    for rule in query::rules(&work.rows, org)? {
        if rule.terms.app_id.as_ref() == Some(app) {
            rows::delete::<AdmissionRule>(work, &rule.id)?;
            record_change(work, org)?;
        }
    }
    Ok(())
}

/// Rejects a certificate unless its provider is enabled, no rule has changed since `rules_revision`, and
/// its rule grants this tier and these permissions.
pub(in crate::apply) fn check_attestation(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    attestation: &Attestation,
    rules_revision: u64,
    signed: &SignedCertificate,
) -> Decided<()> {
    let provider = query::scoped::<Provider>(&work.rows, &within(org, &attestation.idp_id))?;
    let rule = query::scoped::<AdmissionRule>(&work.rows, &within(org, &attestation.rule_id))?;
    let allowance = rule
        .filter(|rule| {
            rule.terms.covers_formation(app) && rule.terms.covers_provider(&attestation.idp_id)
        })
        .and_then(|rule| rule.terms.allows);
    if provider.is_some_and(|provider| provider.enabled)
        && query::rules_revision(&work.rows, org)? == rules_revision
        && allowance.is_some_and(|given| {
            (given.tier, given.permissions) == (signed.tier, signed.permissions)
        })
    {
        return Ok(());
    }
    reject(Message::RulesChanged)
}

fn within(org: &OrgId, id: &str) -> ScopedId {
    ScopedId { org: Some(org.clone()), id: id.to_owned() }
}

fn record_change(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    Ok(work.rows.put_record(Space::RulesRevision, keys::organization(org), &work.entry.index)?)
}

fn check_terms(work: &ApplyContext<'_>, org: &OrgId, terms: &RuleTerms) -> Decided<()> {
    if let Some(app) = &terms.app_id {
        work.parent_formation(org, app)?;
    }
    if let Some(idp_id) = &terms.idp_id {
        rows::existing::<Provider>(work, &within(org, idp_id))?;
    }
    if terms.label.len() > RULE_LABEL_BYTES_MAX {
        reject(Message::RuleLabelLength)
    } else if terms.condition.len() > RULE_CONDITION_BYTES_MAX {
        reject(Message::RuleConditionLength)
    } else if terms.allows.is_some_and(|given| given.permissions & !permission::ALL != 0) {
        reject(Message::RulePermissions)
    } else if terms.allows.is_some_and(|given| given.certificate_validity_ms == Some(0)) {
        reject(Message::RuleValidityZero)
    } else {
        Ok(())
    }
}

//! Reviews changes that delete documents or audit entries, take them elsewhere, or bring erased ones back.

use peat_gateway_config::duration::spell_out;
use peat_gateway_state::command::{ChangeDocument, SetAuditRetention, SetForwarding, SetPolicies};
use peat_gateway_state::description::quoted;
use peat_gateway_state::ids::{DocumentKey, Hash32, OrgId};
use peat_gateway_state::query::{erased_after, erased_document, publishes_withheld};
use peat_gateway_state::record::{CollectionPolicy, ForwardingSettings, may_remove_more};
use peat_gateway_state::{Reader, query};
use serde_json::json;

use super::{CredentialChanges, Needs, destinations, sinks};
use crate::service::{Error, Operation};

pub(super) fn policies(state: &dyn Reader, set: &SetPolicies) -> Result<Needs, Error> {
    let SetPolicies { org_id: org, app_id: app, policies, .. } = set;
    let has_documents = query::formation(state, org, app)?.is_some_and(|one| one.documents > 0);
    let stored = query::collection_policies(state, org, app)?.policies;
    let removes = has_documents && may_remove_more(&stored, policies);
    let publishes = may_publish_erased(state, set, &stored)?;
    let mut needs = Needs::from((removes || publishes).then(|| {
        let policies: Vec<String> = policies.iter().map(ToString::to_string).collect();
        let policies = quoted(&policies.join(", "));
        let risk = if publishes { ", which may publish copies of erased documents" } else { "" };
        format!("set the collection policies of {app} to {policies}{risk}")
    }));
    // Keeping versions beyond the organization's age limit amounts to raising that limit.
    let retention = query::organization(state, org)?.and_then(|one| one.history_retention);
    let limit_ms = retention.and_then(|retention| retention.age_ms);
    let outlasts_limit = |new: &CollectionPolicy| {
        let is_stored = |old: &CollectionPolicy| {
            old.collection == new.collection && old.keep_versions_ms >= new.keep_versions_ms
        };
        limit_ms.is_some() && new.keep_versions_ms > limit_ms && !stored.iter().any(is_stored)
    };
    if removes || publishes || policies.iter().any(outlasts_limit) {
        needs.permissions.push(Operation::ChangeRetention);
    }
    Ok(needs)
}

/// A version field decides whether a copy was written after its erasure. One that holds a later time, such as a due
/// date, makes every copy look new.
fn may_publish_erased(
    state: &dyn Reader,
    set: &SetPolicies,
    stored: &[CollectionPolicy],
) -> Result<bool, Error> {
    let SetPolicies { org_id: org, app_id: app, policies, .. } = set;
    if policies.iter().all(|policy| policy.version_fields.is_empty()) {
        return Ok(false);
    }
    for document in erased_after(state, org, app, 0)? {
        let fields = version_fields(policies, &document);
        let is_reordered = !fields.is_empty() && fields != version_fields(stored, &document);
        if is_reordered
            && erased_document(state, org, app, &document)?.is_some_and(|one| !one.is_accepted)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn version_fields<'p>(policies: &'p [CollectionPolicy], document: &DocumentKey) -> &'p [String] {
    let policy = policies.iter().find(|policy| policy.matches(document.collection()));
    policy.map_or(&[], |policy| &policy.version_fields)
}

/// Publishing a withheld version undoes an erasure, so it needs as much as the erasure did.
pub(super) fn resolution(
    state: &dyn Reader,
    command: &ChangeDocument,
    heads: &[Hash32],
) -> Result<Needs, Error> {
    let ChangeDocument { org_id: org, app_id: app, document, .. } = command;
    if !publishes_withheld(state, org, app, document, heads)? {
        return Ok(Needs::default());
    }
    let mut heads: Vec<String> = heads.iter().map(ToString::to_string).collect();
    heads.sort_unstable();
    let description = format!(
        "publish the version {} of the erased document {} of {app}, and later ones",
        heads.join(","),
        quoted(document.as_str())
    );
    Ok(Needs { permissions: vec![Operation::ChangeRetention], ..Some(description).into() })
}

pub(super) fn audit_retention(
    state: &dyn Reader,
    set: &SetAuditRetention,
) -> Result<Option<String>, Error> {
    let stored = query::audit_retention(state, set.org_id.as_ref())?;
    let shorter = set.max_age_ms.filter(|age_ms| stored.is_none_or(|stored| *age_ms < stored));
    Ok(shorter.map(|age_ms| format!("remove audit entries after {}", spell_out(age_ms))))
}

/// Stopping or redirecting the forwarding hides later actions from those who watch them. So does any credential that
/// the destination rejects, or that selects another account there.
pub(super) fn forwarding(
    state: &dyn Reader,
    set: &SetForwarding,
    changes: CredentialChanges<'_>,
) -> Result<Option<String>, Error> {
    let SetForwarding { org_id, settings, expected_revision: _, credentials: _ } = set;
    let current = query::forwarding(state, org_id.as_ref())?.map(|current| current.settings);
    let Some(settings) = settings else {
        return Ok(current.map(|_| "stop forwarding the audit log".to_owned()));
    };
    let Some(current) = current else {
        let Some(org) = org_id else { return Ok(None) };
        let risks = destinations::trimmed_sinks(state, org, None, &settings.sink_type)?;
        let risks = (!risks.is_empty()).then(|| sinks::listed(&risks));
        return Ok(risks.map(|risks| format!("{}, which {risks}", forwarding_to(settings))));
    };
    let credentials = match changes {
        CredentialChanges::Unknown => Some("any".to_owned()),
        CredentialChanges::Named([]) => None,
        CredentialChanges::Named(names) => Some(names.join(", ")),
    };
    let parts = [
        (*settings != current).then(|| forwarding_to(settings)),
        credentials.map(|names| format!("change the credentials of audit forwarding: {names}")),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    Ok((!parts.is_empty()).then(|| parts.join(", and ")))
}

fn forwarding_to(settings: &ForwardingSettings) -> String {
    let ForwardingSettings { sink_type, checkpoints_only, all_chains } = settings;
    let what = if *checkpoints_only { "only checkpoints of " } else { "" };
    let whose = if *all_chains { " and those of all organizations" } else { "" };
    format!("forward {what}the audit log{whose} to {}", destinations::shown(&json!(sink_type)))
}

pub(super) fn relocation(state: &dyn Reader, org: &OrgId) -> Result<Option<String>, Error> {
    let has_begun = query::relocation(state, org)?.is_some();
    Ok((!has_begun).then(|| "move the organization to another cluster".to_owned()))
}

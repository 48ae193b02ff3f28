//! Reviews changes that delete documents or audit entries, or that take them elsewhere.

use peat_gateway_state::command::{SetAuditRetention, SetForwarding, SetPolicies};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::internal::quoted;
use peat_gateway_state::record::{CollectionPolicy, may_remove_more};
use peat_gateway_state::{Reader, query};
use serde_json::json;

use super::Needs;
use crate::{Error, Operation};

pub(super) fn policies(state: &dyn Reader, set: &SetPolicies) -> Result<Needs, Error> {
    let SetPolicies { org_id: org, app_id: app, policies, .. } = set;
    let has_documents = query::formation(state, org, app)?.is_some_and(|one| one.documents > 0);
    let stored = query::collection_policies(state, org, app)?.policies;
    let removes = has_documents && may_remove_more(&stored, policies);
    let mut needs = Needs::from(removes.then(|| {
        let policies: Vec<String> = policies.iter().map(ToString::to_string).collect();
        format!("set the collection policies of {app} to {}", quoted(&policies.join(", ")))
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
    if removes || policies.iter().any(outlasts_limit) {
        needs.permissions.push(Operation::ChangeRetention);
    }
    Ok(needs)
}

pub(super) fn audit_retention(
    state: &dyn Reader,
    set: &SetAuditRetention,
) -> Result<Option<String>, Error> {
    let stored = query::audit_retention(state, set.org_id.as_ref())?;
    let shorter = set.max_age_ms.filter(|age_ms| stored.is_none_or(|stored| *age_ms < stored));
    Ok(shorter.map(|age_ms| format!("remove audit entries after {age_ms} ms")))
}

/// Stopping or redirecting the forwarding hides later actions from those who watch them.
pub(super) fn forwarding(state: &dyn Reader, set: &SetForwarding) -> Result<Option<String>, Error> {
    let Some(current) = query::forwarding(state, set.org_id.as_ref())? else { return Ok(None) };
    Ok(match &set.settings {
        None => Some("stop forwarding the audit log".to_owned()),
        Some(settings) if *settings == current.settings => None,
        Some(settings) => {
            let what = if settings.checkpoints_only { "only checkpoints of " } else { "" };
            let whose = if settings.all_chains { " and those of all organizations" } else { "" };
            let destination = super::sinks::shown(&json!(settings.sink_type));
            Some(format!("forward {what}the audit log{whose} to {destination}"))
        }
    })
}

pub(super) fn relocation(state: &dyn Reader, org: &OrgId) -> Result<Option<String>, Error> {
    let has_begun = query::relocation(state, org)?.is_some();
    Ok((!has_begun).then(|| "move the organization to another cluster".to_owned()))
}

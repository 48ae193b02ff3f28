//! Finds everything that would make a plan fail or do harm, before the first write.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::query::AffectedDevicesQuery;
use peat_gateway_api_types::{QuotasPatch, SessionView, SinkValidationBody};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_state::record::{BINDINGS_MAX, PROVIDERS_MAX, RULES_MAX};
use serde_json::json;

use super::caller::{lockout, missing_permissions};
use super::files::Desired;
use super::live::Live;
use super::normalize::complete_quotas;
use super::plan::{Action, Change, Plan, differences, holds_root_of_trust};
use super::resource::{Key, Kind, Resource, Scope, Spec, flatten};
use super::stored_defaults::keep_transport;
use super::write::{SecretValues, provider_body, sink_body};
use super::{Confirmations, rejected, warnings};
use crate::sink::redaction::SIMILAR_FIELDS;
use crate::{Exit, Failure, exit_of};

/// Returns the problems that make the files invalid for this cluster: references to nothing, and IDs that are taken.
pub(super) fn references(desired: &Desired, live: &Live, plan: &Plan<'_>) -> Vec<String> {
    let deletions = plan.changes.iter().filter(|change| matches!(change.action, Action::Delete(_)));
    let deleted: BTreeSet<Key> = deletions.map(|change| change.resource().key()).collect();
    let written = plan.changes.iter().filter_map(Change::declared);
    let written: BTreeSet<Key> = written.map(|declared| declared.resource.key()).collect();
    let mut orgs: BTreeMap<String, String> = (live.list(&(None, Kind::Organization)))
        .map(|stored| (stored.id.to_ascii_lowercase(), stored.id.clone()))
        .collect();
    let mut problems = Vec::new();
    for declared in &desired.resources {
        let key = declared.resource.key();
        let stored = live.resources.get(&key);
        if live.configured.contains(&key) {
            problems.push(declared.problem(
                "the nodes' PEAT_OIDC_ settings define this provider; remove it from the file",
            ));
        }
        if key.scope.1 == Kind::Organization
            && stored.is_none()
            && let Some(other) = orgs.insert(key.name.to_ascii_lowercase(), key.name.clone())
        {
            problems
                .push(declared.problem(format!("its ID differs from {other} only in letter case")));
        }
        // A stored resource may outlive what it refers to. A rule can then no longer be updated, but a sink can.
        let is_rewritten = key.scope.1 == Kind::Rule && written.contains(&key);
        let stored = stored.filter(|_| !is_rewritten);
        let old = stored.map(|stored| stored.resource.references()).unwrap_or_default();
        for target in declared.resource.references() {
            let exists = desired.get(&target).is_some()
                || live.resources.contains_key(&target)
                || live.configured.contains(&target);
            if deleted.contains(&target) {
                let why = format!("it refers to {target}, which the files no longer list");
                problems.push(declared.problem(why));
            } else if !exists && live.listed.contains(&target.scope) && !old.contains(&target) {
                let why =
                    format!("it refers to {target}, which is not in the files or the cluster");
                problems.push(declared.problem(why));
            }
        }
    }
    problems
}

/// Validates a plan for `apply`, and moves the changes that affect the caller's own access to its end. Returns the
/// secrets of each change.
///
/// # Errors
/// The plan can't be applied; the message lists all problems.
pub(super) async fn prepare(
    client: &Client,
    desired: &Desired,
    live: &Live,
    plan: &mut Plan<'_>,
    confirmed: Confirmations,
) -> Result<Vec<SecretValues>, Failure> {
    let session = client.call(requests::get_session()).await?;
    let roles = client.call(requests::list_roles()).await?;
    let of_role = |name: &str| {
        roles.iter().find(|role| role.role == name).map_or(&[][..], |role| &role.permissions[..])
    };
    plan.changes.sort_by_key(|change| lockout(&session, change).is_some());
    let denied: Vec<_> = (plan.changes.iter())
        .filter_map(|change| {
            let missing = missing_permissions(&session, change, of_role).join(", ");
            let principal = &session.holder.principal;
            let verb = change.verb();
            (!missing.is_empty())
                .then(|| change.problem(format!("{principal} can't {verb} it without {missing}")))
        })
        .collect();
    if !denied.is_empty() {
        return Err(rejected(Exit::Forbidden, &denied));
    }
    let mut problems = quotas(desired, live, plan);
    let mut all_secrets = Vec::new();
    let sets_list = plan.changes.iter().any(Change::changes_outbound_list);
    for change in &mut plan.changes {
        // The gateway would judge a new destination by the list that the plan replaces.
        let awaits_list = sets_list && matches!(change.action, Action::Create(_));
        let mut own = guards(&session, change, confirmed);
        own.extend(
            warnings::add_of_setting(change, desired, live).filter(|_| !confirmed.delete_history),
        );
        match SecretValues::read(change) {
            Ok(secrets) => {
                own.extend(ask_gateway(client, change, &secrets, confirmed, awaits_list).await?);
                all_secrets.push(secrets);
            }
            Err(unreadable) => own.extend(unreadable),
        }
        problems.extend(own.into_iter().map(|why| change.problem(why)));
    }
    if problems.is_empty() { Ok(all_secrets) } else { Err(rejected(Exit::Rejected, &problems)) }
}

/// Returns the reasons why a change is impossible or needs a flag that wasn't given.
fn guards(session: &SessionView, change: &Change<'_>, confirmed: Confirmations) -> Vec<String> {
    let mut problems: Vec<String> = change.conflict.iter().cloned().collect();
    if let Action::Delete(stored) = change.action
        && holds_root_of_trust(stored.resource.kind())
        && !confirmed.delete_roots_of_trust
    {
        problems.push(
            "deleting it permanently destroys a root of trust; add it to the files, or confirm with \
             --delete-roots-of-trust"
                .to_owned(),
        );
    }
    if change.deletes_history() && !confirmed.delete_history {
        problems.push(
            "a stricter limit permanently deletes history; confirm with --delete-history"
                .to_owned(),
        );
    }
    if change.deletes_documents() && !confirmed.delete_history {
        problems.push(
            "the policies may delete stored documents; confirm with --delete-history".to_owned(),
        );
    }
    if let Some(how) = lockout(session, change).filter(|_| !confirmed.allow_lockout) {
        problems.push(format!("{how}, so this may lock you out; confirm with --allow-lockout"));
    }
    problems
}

/// Reports the first resource of each list that would exceed its limit. Deletions don't count, because they are last.
fn quotas(desired: &Desired, live: &Live, plan: &Plan<'_>) -> Vec<String> {
    let mut counts = BTreeMap::<Scope, usize>::new();
    let mut problems = BTreeMap::new();
    for change in plan.changes.iter().filter(|change| matches!(change.action, Action::Create(_))) {
        let scope = change.resource().key().scope;
        let key = Key::new(None, Kind::Organization, scope.0.as_deref().unwrap_or_default());
        let of = |resource: &Resource| match &resource.spec {
            Spec::Organization(organization) => organization.quotas.clone(),
            _ => None,
        };
        let mut quotas: QuotasPatch = (desired.get(&key).and_then(|one| of(&one.resource)))
            .or_else(|| of(&live.resources.get(&key)?.resource))
            .unwrap_or_default();
        complete_quotas(&mut quotas);
        let count_of = |quota: Option<u32>| quota.map_or(usize::MAX, |max| max as usize);
        let (max, remedy) = match scope.1 {
            Kind::Formation => {
                (count_of(quotas.max_formations), "raise quotas.max_formations, or ")
            }
            Kind::Sink => (count_of(quotas.max_cdc_sinks), "raise quotas.max_cdc_sinks, or "),
            Kind::Provider => (PROVIDERS_MAX, ""),
            Kind::Rule => (RULES_MAX, ""),
            Kind::RoleBinding => (BINDINGS_MAX, ""),
            Kind::Organization
            | Kind::CollectionPolicies
            | Kind::Setting
            | Kind::HistoryRetention
            | Kind::TwoPersonRule => continue,
        };
        let count = counts.entry(scope.clone()).or_insert_with(|| live.list(&scope).count());
        *count += 1;
        if *count > max {
            let why = format!("it exceeds the limit of {max}; {remedy}delete another one first");
            problems.entry(scope).or_insert_with(|| change.problem(why));
        }
    }
    problems.into_values().collect()
}

/// Returns the problems that only the gateway can find, and adds the warnings. These requests store nothing.
async fn ask_gateway(
    client: &Client,
    change: &mut Change<'_>,
    secrets: &SecretValues,
    confirmed: Confirmations,
    awaits_list: bool,
) -> Result<Vec<String>, Failure> {
    let checks = async {
        let problems = if change.declared().is_some() && change.conflict.is_none() {
            match validate(client, change, secrets, confirmed, awaits_list).await {
                Err(Error::Problem { code, detail, .. }) if code == SIMILAR_FIELDS => {
                    change.add_dangers([detail]);
                    change.has_similar_fields = true;
                    validate(client, change, secrets, confirmed, awaits_list).await?
                }
                problems => problems?,
            }
        } else {
            Vec::new()
        };
        warnings::add(client, change).await.map(|()| problems)
    };
    match Box::pin(checks).await {
        Ok(problems) => Ok(problems),
        Err(error) if exit_of(&error) == Exit::Rejected => Ok(vec![error.to_string()]),
        Err(error) => {
            let hint = match exit_of(&error) {
                Exit::NotFound => {
                    "; the node may be older than this command, so finish its upgrade"
                }
                _ => "",
            };
            // Validation has no outcome that could be unknown.
            let exit = if error.is_outcome_unknown() { Exit::Unavailable } else { exit_of(&error) };
            Err(rejected(exit, &[change.problem(format!("could not validate it: {error}{hint}"))]))
        }
    }
}

async fn validate(
    client: &Client,
    change: &Change<'_>,
    secrets: &SecretValues,
    confirmed: Confirmations,
    awaits_list: bool,
) -> Result<Vec<String>, Error> {
    let Resource { org, spec } = change.resource();
    let org_id = org.as_deref().unwrap_or_default();
    match spec {
        Spec::Sink(sink) => {
            let keep_destination =
                awaits_list || (!change.touches_destination() && !change.secrets.sends());
            let check = |keep_destination| {
                let body =
                    SinkValidationBody { sink: sink_body(change, sink, secrets), keep_destination };
                client.call(requests::validate_sink(org_id, &body))
            };
            let stored = match check(keep_destination).await {
                // The sink is validated as a new one, which lacks the credentials that it keeps.
                Err(error)
                    if error.code() == Some("invalid_credentials")
                        && change.secrets.keeps_provided_credential() =>
                {
                    check(true).await?.sink_type
                }
                result => result?.sink_type,
            };
            let mut written = sink.sink_type.clone();
            written.iter_mut().for_each(|written| keep_transport(written, &stored));
            let [written, stored] = [json!(written), json!(stored)].map(flatten);
            // Otherwise the sink would differ from the file after every `apply`.
            let rewritten =
                differences(&written, &stored).into_iter().filter(|_| !keep_destination);
            Ok(rewritten
                .map(|one| {
                    format!(
                        "the gateway stores sink_type.{} as {}; write it that way",
                        one.field, one.to
                    )
                })
                .collect())
        }
        Spec::Provider(_) if awaits_list && org.is_some() => Ok(Vec::new()),
        // A provider whose settings no longer work can still be disabled.
        Spec::Provider(_)
            if !change.secrets.sends()
                && change.fields.iter().all(|one| one.field == "enabled") =>
        {
            Ok(Vec::new())
        }
        Spec::Provider(provider) => {
            let mut body = provider_body(provider, None, secrets);
            // The provider is validated as a new one, which couldn't use the stored key.
            if !change.secrets.kept.is_empty() {
                body.settings.remove("client_auth");
            }
            let request = match org {
                Some(org) => requests::validate_provider(org, &body),
                None => requests::validate_provider_of_platform(&body),
            };
            client.send(request).await.map(|_| Vec::new())
        }
        Spec::Formation(formation)
            if change.stored().is_some()
                && change.touches("enrollment.mesh_access")
                && !confirmed.disconnect_devices =>
        {
            let mesh_access = formation.enrollment.and_then(|enrollment| enrollment.mesh_access);
            let query = AffectedDevicesQuery { mesh_access, ..AffectedDevicesQuery::default() };
            let request =
                requests::list_affected_devices(org_id, change.resource().name()).query(&query);
            let count = client.list(request).await?.decode()?.len();
            let why = format!(
                "the new mesh_access disconnects devices ({count}); certify them, or confirm with \
                 --disconnect-devices"
            );
            Ok((count > 0).then_some(why).into_iter().collect())
        }
        _ => Ok(Vec::new()),
    }
}

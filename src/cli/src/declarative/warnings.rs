//! Finds the changes that expose data, weaken security, drop events, or undo what an operator has done outside the files.

use peat_gateway_api_types::query::DryRunQuery;
use peat_gateway_api_types::{FormationSpec, Policy, SinkDecoding, SinkUpdatePreview, Status};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_state::record::SESSION_IDLE_MS;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::files::Desired;
use super::live::Live;
use super::plan::{Action, Change};
use super::resource::{Key, Kind, Resource, Spec};
use super::write::sink_patch;
use crate::decoding::decoding_warnings;
use crate::sink::update::preview;

/// Sets a change's warnings, and whether it needs a backfill. These requests store nothing.
pub(super) async fn add(client: &Client, change: &mut Change<'_>) -> Result<(), Error> {
    let Some(stored) = change.stored().filter(|_| change.conflict.is_none()) else { return Ok(()) };
    let org = stored.resource.org.as_deref().unwrap_or_default();
    match (change.action, &stored.resource.spec, &change.resource().spec) {
        (Action::Delete(_), Spec::Sink(_), _) => {
            let request =
                requests::delete_sink(org, &stored.id).query(&DryRunQuery { dry_run: Some(true) });
            let lost = client
                .call(request)
                .await?
                .map_or(0, |one| one.undelivered_events + one.dead_letters);
            change.add_dangers((lost > 0).then(|| {
                format!("drops undelivered events ({lost}); if the sink was renamed, set `renamed_from` on the new one")
            }));
        }
        (Action::Update(..), _, Spec::Sink(sink)) => {
            let SinkUpdatePreview { warnings, backfill_reason, .. } =
                preview(client, org, &stored.id, &sink_patch(change, sink)).await?;
            change.add_dangers(warnings);
            change.backfill_reason = backfill_reason;
        }
        (Action::Update(..), Spec::Formation(old), Spec::Formation(new)) => {
            change.add_dangers(formation_dangers(old, new));
        }
        (Action::Update(..), Spec::Provider(old), Spec::Provider(new))
            if !old.enabled && new.enabled =>
        {
            change.add_dangers(["enables the provider, which an operator disabled".to_owned()]);
        }
        _ => {}
    }
    Ok(())
}

fn formation_dangers(old: &FormationSpec, new: &FormationSpec) -> Vec<String> {
    let mut dangers = Vec::new();
    if old.status == Some(Status::Suspended) && new.status == Some(Status::Active) {
        dangers.push("resumes the formation, which an operator suspended".to_owned());
    }
    let strictness = |spec: &FormationSpec| match spec.enrollment_policy.unwrap_or_default() {
        Policy::Open => 0,
        Policy::Controlled => 1,
        Policy::Strict => 2,
    };
    if strictness(new) < strictness(old) {
        dangers.push("admits devices that the current enrollment policy doesn't".to_owned());
    }
    dangers
}

/// Describes how the security settings `to` are weaker than `from`. Null stands for a field's default.
fn security_dangers(from: &Value, to: &Value) -> Vec<String> {
    let idle_ms = |values: &Value| values["session_idle_ms"].as_u64().unwrap_or(SESSION_IDLE_MS);
    let admin_idle_ms = |values: &Value| {
        values["admin_session_idle_ms"].as_u64().unwrap_or(u64::MAX).min(idle_ms(values))
    };
    let is_removed = |field: &str| from[field].is_string() && !to[field].is_string();
    let adds_entries = (from["outbound_allow"].as_array())
        .zip(to["outbound_allow"].as_array())
        .is_some_and(|(old, new)| new.iter().any(|entry| !old.contains(entry)));
    let dangers = [
        (adds_entries, "adds entries to the outbound list"),
        (
            idle_ms(to) > idle_ms(from) || admin_idle_ms(to) > admin_idle_ms(from),
            "lets idle sessions last longer",
        ),
        (is_removed("sign_in_notice"), "removes the sign-in notice"),
        (is_removed("banner_text"), "removes the classification banner"),
        (
            from["require_fips"] == true && to["require_fips"] != true,
            "stops requiring the FIPS build",
        ),
    ];
    let found = dangers.into_iter().filter(|(applies, _)| *applies);
    found.map(|(_, danger)| danger.to_owned()).collect()
}

/// Adds the warnings of a change to a setting. Returns a problem if the change deletes history that exists.
pub(super) fn add_of_setting(
    change: &mut Change<'_>,
    desired: &Desired,
    live: &Live,
) -> Option<String> {
    let Resource { org, spec: Spec::Setting(setting) } = change.resource() else { return None };
    let values = |resource: Option<&Resource>| match resource.map(|resource| &resource.spec) {
        Some(Spec::Setting(setting)) => json!(setting.values),
        _ => json!({}),
    };
    let from = values(change.stored().map(|stored| &stored.resource));
    let to = values(change.declared().map(|declared| &declared.resource));
    if let Some(owner) =
        setting.owner(org.as_deref()).filter(|owner| live.resources.contains_key(owner))
        && let Spec::Sink(sink) =
            &desired.get(&owner).map_or(&live.resources[&owner].resource, |one| &one.resource).spec
        && let Ok(from) = SinkDecoding::deserialize(&from)
        && let Ok(to) = SinkDecoding::deserialize(&to)
    {
        change.add_dangers(decoding_warnings(&sink.clone().with_credentials(None), from, to));
    }
    match setting.declaration.key {
        "security" => change.add_dangers(security_dangers(&from, &to)),
        "audit_forwarding" if matches!(change.action, Action::Delete(_)) => {
            change.add_dangers(["stops forwarding the audit log".to_owned()]);
        }
        _ => {}
    }
    let exists = org
        .as_ref()
        .is_none_or(|org| live.resources.contains_key(&Key::new(None, Kind::Organization, org)));
    let age_ms = |values: &Value| values["max_age_ms"].as_u64().unwrap_or(u64::MAX);
    // A new cluster's own log has a few entries too, but rejecting it would keep an export from applying to it.
    let is_new_cluster = live.list(&(None, Kind::Organization)).next().is_none();
    (exists && !is_new_cluster && age_ms(&to) < age_ms(&from)).then(|| {
        "a shorter retention permanently deletes audit entries; confirm with --delete-history"
            .to_owned()
    })
}

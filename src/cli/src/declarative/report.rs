//! Prints a plan and its results: as text while they happen, or as one JSON object at the end.

use peat_gateway_api_types::SinkType;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use serde::Serialize;
use serde_json::{Value, json};

use super::plan::{Action, Change, Plan, Uncompared};
use super::resource::{Kind, Resource, Spec, has_credential};
use super::unmanaged::Unmanaged;
use crate::Failure;
use crate::output::{self, Format};

/// Maximum number of characters of a value in the text format. Longer values, such as PEM, are truncated.
const VALUE_CHARACTERS_MAX: usize = 200;

/// What became of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    /// Not attempted.
    Planned,
    Applied,
    /// Waiting for a second person.
    Pending,
    Failed,
    /// The request may or may not have been applied.
    Unknown,
}

/// The output of one command.
pub(super) struct Report {
    format: Format,
    /// Why the comparison may be incomplete.
    warnings: Vec<String>,
    /// The warnings about values in the files: variables, and ports that differ.
    of_files: Vec<String>,
    unmanaged: Vec<Unmanaged>,
    /// The outcomes of the plan's first changes, each with its explanation.
    results: Vec<(Outcome, Option<String>)>,
}

impl Report {
    pub(super) fn new(
        format: Format,
        warnings: Vec<String>,
        of_files: Vec<String>,
        unmanaged: Vec<Unmanaged>,
    ) -> Self {
        Self { format, warnings, of_files, unmanaged, results: Vec::new() }
    }

    /// Prints a line of the text format. Names and values come from files and tenants, so they are sanitized.
    pub(super) fn line(&self, text: &str) -> Result<(), Failure> {
        if self.format == Format::Json {
            return Ok(());
        }
        Ok(output::write(&format!("{}\n", replace_invisible(text)))?)
    }

    pub(super) fn plan(&self, plan: &Plan<'_>) -> Result<(), Failure> {
        plan.changes.iter().try_for_each(|change| self.change(change))?;
        for stored in &plan.undeclared {
            self.line(&format!(
                "Kept: {} is not in the files; --prune deletes it.",
                stored.resource
            ))?;
        }
        for (resource, field) in &plan.omitted_secrets {
            self.line(&format!(
                "Kept: {field} of {resource} is not in the files; the value `remove` deletes it."
            ))?;
        }
        self.unmanaged_lists()?;
        for Uncompared { resource, field, reference } in &plan.uncompared {
            self.line(&format!("Not compared: {field} of {resource}, from {reference}"))?;
        }
        if !plan.uncompared.is_empty() {
            self.line(
                "The gateway never returns a secret and stores no references, so a changed value or reference goes \
                 unnoticed. `apply --update-secrets` sends them.",
            )?;
        }
        for warning in self.warnings.iter().chain(&self.of_files) {
            self.line(&format!("Warning: {warning}"))?;
        }
        let count = |verb| plan.changes.iter().filter(|change| change.verb() == verb).count();
        let [create, update, delete] = ["create", "update", "delete"].map(count);
        let is_partial = !plan.uncompared.is_empty() || !self.warnings.is_empty();
        self.line(&match (plan.changes.is_empty(), is_partial) {
            (true, false) if self.unmanaged.is_empty() => "No changes.".to_owned(),
            (true, false) => "No changes in what the files manage.".to_owned(),
            (true, true) if !plan.uncompared.is_empty() => {
                "No changes in what could be compared. If a secret or its reference changed, add --update-secrets \
                 to `apply`."
                    .to_owned()
            }
            (true, true) => "No changes in what could be compared.".to_owned(),
            (false, _) => {
                format!("Plan: {create} to create, {update} to update, {delete} to delete.")
            }
        })
    }

    fn unmanaged_lists(&self) -> Result<(), Failure> {
        for lists in self.unmanaged.chunk_by(|one, next| one.scope.0 == next.scope.0) {
            let owner = lists[0].scope.0.as_deref().unwrap_or("the platform");
            let counts: Vec<_> =
                lists.iter().map(|list| format!("{} ({})", list.key, list.count)).collect();
            self.line(&format!("Not managed: {} of {owner}", counts.join(", ")))?;
        }
        if self.unmanaged.is_empty() {
            return Ok(());
        }
        self.line(
            "--prune deletes only from lists that a file contains, such as `sinks: []`, and organizations only with \
             `all_organizations: true`.",
        )
    }

    fn change(&self, change: &Change<'_>) -> Result<(), Failure> {
        let sign = match change.action {
            _ if change.conflict.is_some() => '!',
            Action::Create(_) => '+',
            Action::Update(..) => '~',
            Action::Delete(_) => '-',
        };
        let source = change.declared().map(|one| format!("  ({})", one.source)).unwrap_or_default();
        self.line(&format!("{sign} {} {}{source}", change.verb(), change.resource()))?;
        for one in &change.fields {
            let from = change.stored().map(|_| format!("{} -> ", show(&one.from)));
            self.line(&format!(
                "    {}: {}{}",
                one.field,
                from.unwrap_or_default(),
                show(&one.to)
            ))?;
            for phrase in crate::durations::spell_out_fields(&one.field, &one.to) {
                self.line(&format!("    # {phrase}"))?;
            }
        }
        remarks(change).iter().try_for_each(|remark| self.line(&format!("    # {remark}")))?;
        change
            .warnings
            .iter()
            .try_for_each(|warning| self.line(&format!("    ! warning: {warning}")))
    }

    /// Records and prints the outcome of the next change.
    pub(super) fn result(
        &mut self,
        change: &Change<'_>,
        outcome: Outcome,
        detail: Option<String>,
    ) -> Result<(), Failure> {
        let word = match outcome {
            Outcome::Planned => "not attempted",
            Outcome::Applied => "applied",
            Outcome::Pending => "pending",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        };
        let suffix = detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
        self.results.push((outcome, detail));
        self.line(&format!("{word}: {} {}{suffix}", change.verb(), change.resource()))
    }

    pub(super) fn count(&self, outcome: Outcome) -> usize {
        self.results.iter().filter(|(found, _)| *found == outcome).count()
    }

    /// Prints the JSON format.
    pub(super) fn finish(&self, plan: &Plan<'_>) -> Result<(), Failure> {
        if self.format != Format::Json {
            return Ok(());
        }
        let changes = plan.changes.iter().enumerate().map(|(at, change)| {
            let (outcome, detail) = self.results.get(at).unwrap_or(&(Outcome::Planned, None));
            json!({
                "action": change.verb(),
                "resource": identify(change.resource()),
                "source": change.declared().map(|declared| declared.source.to_string()),
                "fields": change.fields,
                "conflict": change.conflict,
                "remarks": remarks(change),
                "warnings": change.warnings,
                "result": outcome,
                "detail": detail,
            })
        });
        let uncompared = (plan.uncompared.iter())
            .map(|Uncompared { resource, field, .. }| json!({ "resource": identify(resource), "field": field }));
        let kept_secrets = (plan.omitted_secrets.iter())
            .map(|(resource, field)| json!({ "resource": identify(resource), "field": field }));
        let kept = plan.undeclared.iter().map(|stored| identify(&stored.resource));
        let unmanaged = (self.unmanaged.iter()).map(
            |list| json!({ "kind": list.scope.1, "org_id": list.scope.0, "count": list.count }),
        );
        let warnings: Vec<&String> = self.warnings.iter().chain(&self.of_files).collect();
        Ok(output::write(&output::json(&json!({
            "changes": changes.collect::<Value>(),
            "kept": kept.collect::<Value>(),
            "kept_secrets": kept_secrets.collect::<Value>(),
            "not_compared": uncompared.collect::<Value>(),
            "not_managed": unmanaged.collect::<Value>(),
            "warnings": warnings,
        })))?)
    }
}

fn identify(resource: &Resource) -> Value {
    json!({ "kind": resource.kind(), "org_id": resource.org, "name": resource.name() })
}

fn show(value: &Value) -> String {
    let text = if value.is_null() { "(not set)".to_owned() } else { value.to_string() };
    match text.chars().count() {
        ..=VALUE_CHARACTERS_MAX => text,
        _ => text.chars().take(VALUE_CHARACTERS_MAX).chain(['…']).collect(),
    }
}

/// Returns the consequences of a change that its fields don't show.
fn remarks(change: &Change<'_>) -> Vec<String> {
    let resource = change.resource();
    let sent = change.secrets.sent.iter();
    let sent = sent.map(|(field, reference)| format!("sends {field} from {reference}"));
    let removed = change.secrets.removed.iter().map(|field| format!("removes the secret {field}"));
    let consequence = match (change.action, resource.kind(), &resource.spec) {
        (Action::Delete(_), Kind::Organization, _) => {
            Some("also deletes everything in it, including the roots of trust of its formations")
        }
        (Action::Delete(_), Kind::Formation, _) => Some(
            "also deletes its root of trust, application key, certificates, documents, tokens, rules and role bindings",
        ),
        (Action::Delete(_), Kind::Provider, _) => {
            Some("also deletes its users' sessions and role bindings, in every organization")
        }
        _ if change.deletes_documents() => {
            Some("deletes the stored documents that the policies cover")
        }
        _ if change.deletes_history() => Some("deletes the document history beyond the new limits"),
        (Action::Delete(_), Kind::Sink, _) => Some("also deletes its cursor and dead letters"),
        (Action::Update(..), Kind::Sink, _) if change.touches("name") => {
            Some("keeps its cursor under the new name")
        }
        (Action::Create(_), Kind::Formation, _) => Some("generates a new root of trust"),
        (Action::Create(_), _, Spec::Sink(sink))
            if matches!(sink.sink_type, Some(SinkType::Webhook(_)))
                && !has_credential(sink, "signing_secret") =>
        {
            Some(
                "generates a signing secret that is never shown; set credentials.signing_secret to verify signatures",
            )
        }
        _ => None,
    };
    let backfill = change
        .backfill_reason
        .iter()
        .map(|reason| format!("{reason}; run `sink backfill` afterward"));
    sent.chain(removed)
        .chain(removed_saml_keys(change))
        .chain(consequence.map(str::to_owned))
        .chain(backfill)
        .chain(change.conflict.clone())
        .collect()
}

/// Names the private keys that the gateway generated for a SAML provider, and that a change deletes.
fn removed_saml_keys(change: &Change<'_>) -> Vec<String> {
    let saml = |resource: &Resource| match &resource.spec {
        Spec::Provider(provider) => provider.saml.clone(),
        _ => None,
    };
    let Some(stored) = change.stored().and_then(|stored| saml(&stored.resource)) else {
        return Vec::new();
    };
    let declared = change.declared().and_then(|declared| saml(&declared.resource));
    let kept = declared.map(|declared| declared.key_names).unwrap_or_default();
    let removed = stored.keys_in_use().iter().filter(|name| !kept.contains(name));
    removed.map(|name| format!("removes the SAML key {name}")).collect()
}

//! Compares the files with the cluster, and lists the changes that make them equal.

mod port_order;

use std::collections::BTreeSet;

use peat_gateway_api_types::{HistoryRetentionBody, RuleBody, RuleEffect};
use serde::Serialize;
use serde_json::{Value, json};

use super::files::{Declared, Desired};
use super::format::Sink;
use super::live::{Live, Stored};
use super::renames;
use super::resource::{Fields, Key, Kind, Resource, Spec};
use super::secret::{CREDENTIALS_PREFIX, SecretRef};
use super::secret_plan::SecretPlan;
use crate::kept_credentials::is_generated;

/// What happens to one resource.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action<'s> {
    Create(&'s Declared),
    Update(&'s Declared, &'s Stored),
    Delete(&'s Stored),
}

/// A field whose value differs. `Null` means that it isn't set.
#[derive(Debug, Serialize)]
pub(super) struct FieldChange {
    pub(super) field: String,
    pub(super) from: Value,
    pub(super) to: Value,
}

/// One step of a plan.
#[derive(Debug)]
pub(super) struct Change<'s> {
    pub(super) action: Action<'s>,
    pub(super) fields: Vec<FieldChange>,
    pub(super) secrets: SecretPlan<'s>,
    /// Why the change can't be made in place, and what to do instead.
    pub(super) conflict: Option<String>,
    pub(super) warnings: Vec<String>,
    /// Whether a warning says that the change exposes data, weakens security, drops events or undoes an operator's decision.
    pub(super) is_dangerous: bool,
    /// Whether one of those warnings is that a redaction nearly matches stored fields.
    pub(super) has_similar_fields: bool,
    /// Why a sink will need a backfill.
    pub(super) backfill_reason: Option<String>,
}

/// The differences between the files and the cluster.
#[derive(Debug)]
pub(super) struct Plan<'s> {
    /// In the order of execution.
    pub(super) changes: Vec<Change<'s>>,
    /// The resources that would be deleted with `--prune`.
    pub(super) undeclared: Vec<&'s Stored>,
    /// The secrets that are set in both, and whose values may differ.
    pub(super) uncompared: Vec<Uncompared<'s>>,
    /// The stored secrets that the files omit and could remove: the resource and the field.
    pub(super) omitted_secrets: Vec<(&'s Resource, String)>,
}

/// A secret in the files that can't be compared with the stored one.
#[derive(Debug)]
pub(super) struct Uncompared<'s> {
    pub(super) resource: &'s Resource,
    pub(super) field: String,
    pub(super) reference: &'s SecretRef,
}

/// The options that determine which changes are planned.
#[derive(Clone, Copy, Debug)]
pub(super) struct Options {
    pub(super) prune: bool,
    pub(super) update_secrets: bool,
}

impl<'s> Plan<'s> {
    pub(super) fn new(desired: &'s Desired, live: &'s Live, options: Options) -> Self {
        let mut changes = Vec::new();
        let mut uncompared = Vec::new();
        let mut omitted_secrets = Vec::new();
        let renames = renames::find(desired, live, options.prune);
        for declared in &desired.resources {
            let resource = &declared.resource;
            let key = declared.resource.key();
            let mut change = match live.resources.get(&key).or_else(|| renames.get(&key).copied()) {
                Some(stored) => update(declared, stored, options.update_secrets),
                None if is_initial(&resource.spec) => continue,
                None => create(declared),
            };
            change.conflict = change.conflict.or_else(|| misordered(declared, desired, live));
            omitted_secrets.extend(change.omitted_secrets().map(|path| (resource, path.clone())));
            if !change.secrets.sends() {
                uncompared.extend(
                    resource.secrets().into_iter().map(|(field, reference)| Uncompared {
                        resource,
                        field,
                        reference,
                    }),
                );
            }
            let is_equal = matches!(change.action, Action::Update(..)) && change.fields.is_empty();
            if !is_equal || change.secrets.sends() || change.conflict.is_some() {
                changes.push(change);
            }
        }
        let mut undeclared: Vec<_> = (live.resources.iter())
            .filter(|(key, _)| desired.covered.contains(&key.scope) && desired.get(key).is_none())
            .map(|(_, stored)| stored)
            .filter(|stored| !renames.values().any(|renamed| std::ptr::eq(*renamed, *stored)))
            .filter(|stored| is_prunable(stored, desired))
            .collect();
        if options.prune {
            changes.extend(undeclared.drain(..).map(delete));
        }
        changes.sort_by_key(|change| (change.phase(), port_order::rank(change)));
        port_order::warn_about_gaps(&mut changes, live);
        Self { changes, undeclared, uncompared, omitted_secrets }
    }
}

impl<'s> Change<'s> {
    fn new(action: Action<'s>, fields: Vec<FieldChange>) -> Self {
        Self {
            action,
            fields,
            secrets: SecretPlan::default(),
            conflict: None,
            warnings: Vec::new(),
            is_dangerous: false,
            has_similar_fields: false,
            backfill_reason: None,
        }
    }

    /// Adds warnings that need the operator's consent.
    pub(super) fn add_dangers(&mut self, dangers: impl IntoIterator<Item = String>) {
        for danger in dangers {
            self.warnings.push(danger);
            self.is_dangerous = true;
        }
    }

    /// Returns the resource as it will be, or as it was if it is deleted.
    pub(super) fn resource(&self) -> &'s Resource {
        match self.action {
            Action::Create(declared) | Action::Update(declared, _) => &declared.resource,
            Action::Delete(stored) => &stored.resource,
        }
    }

    pub(super) fn declared(&self) -> Option<&'s Declared> {
        match self.action {
            Action::Create(declared) | Action::Update(declared, _) => Some(declared),
            Action::Delete(_) => None,
        }
    }

    pub(super) fn stored(&self) -> Option<&'s Stored> {
        match self.action {
            Action::Update(_, stored) | Action::Delete(stored) => Some(stored),
            Action::Create(_) => None,
        }
    }

    pub(super) fn verb(&self) -> &'static str {
        match self.action {
            Action::Create(_) => "create",
            Action::Update(..) => "update",
            Action::Delete(_) => "delete",
        }
    }

    /// Returns whether a field or a group of fields, such as `quotas`, changes.
    pub(super) fn touches(&self, name: &str) -> bool {
        self.fields.iter().any(|change| {
            change
                .field
                .strip_prefix(name)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        })
    }

    /// Returns whether the change sets the cluster's outbound list.
    pub(super) fn changes_outbound_list(&self) -> bool {
        matches!(self.resource().spec, Spec::Setting(_)) && self.touches("outbound_allow")
    }

    /// Returns whether a sink's type or the options of its destination change.
    pub(super) fn touches_destination(&self) -> bool {
        let options = ["kafka", "nats", "file", "s3", "aws_node_identity"];
        self.touches("sink_type")
            || options.iter().any(|name| self.touches(&format!("options.{name}")))
    }

    /// Returns the stored secrets that the file omits, except for those that the resource can't do without.
    fn omitted_secrets(&self) -> impl Iterator<Item = &String> {
        let resource = self.resource();
        let named = resource.secrets();
        let required = resource.required_secret();
        self.secrets.kept.iter().filter(move |path| {
            let is_named = named.iter().any(|(own, _)| own == *path);
            let is_required = required == Some(path.as_str())
                || path.strip_prefix(CREDENTIALS_PREFIX).is_some_and(is_generated);
            !is_named && !is_required
        })
    }

    /// Returns whether the change makes the gateway delete document history that it has kept so far.
    pub(super) fn deletes_history(&self) -> bool {
        match (self.stored().map(|stored| &stored.resource.spec), &self.resource().spec) {
            (Some(Spec::HistoryRetention(from)), Spec::HistoryRetention(to)) => {
                to.is_stricter_than(Some(from))
            }
            _ => false,
        }
    }

    /// Returns whether the change may make the gateway delete documents that it has kept so far.
    pub(super) fn deletes_documents(&self) -> bool {
        match (self.stored().map(|stored| &stored.resource.spec), &self.resource().spec) {
            (Some(Spec::CollectionPolicies(from)), Spec::CollectionPolicies(to)) => {
                crate::policy::deletes_more(&from.policies, &to.body())
            }
            _ => false,
        }
    }

    /// Prefixes a problem with the resource's name and, unless it is deleted, its position.
    pub(super) fn problem(&self, why: impl std::fmt::Display) -> String {
        match self.declared() {
            Some(declared) => declared.problem(why),
            None => format!("{}, which is not in the files: {why}", self.resource()),
        }
    }

    /// Orders the changes so that a resource exists before it is referred to, and so that stopping halfway loses
    /// nothing: deletions are last, and a deny rule is created before and deleted after the allow rules.
    fn phase(&self) -> (bool, i8, bool) {
        let resource = self.resource();
        let denies = matches!(&resource.spec, Spec::Rule(rule) if rule.effect == RuleEffect::Deny);
        match self.action {
            // Enabling the rule any earlier would block the remaining changes.
            _ if matches!(resource.spec, Spec::TwoPersonRule(true)) => (true, i8::MAX, true),
            // Providers, sinks and static peers may need the new list.
            _ if self.changes_outbound_list() => (false, i8::MIN, false),
            Action::Delete(_) => (true, -(resource.kind() as i8), denies),
            _ => (false, resource.kind() as i8, !denies),
        }
    }
}

/// Returns whether a resource is deleted or reset if the files don't list it. A setting goes with its owner, which may
/// also have been renamed.
fn is_prunable(stored: &Stored, desired: &Desired) -> bool {
    let Spec::Setting(setting) = &stored.resource.spec else { return true };
    let is_kept =
        |owner: Key| desired.get(&owner).is_some() || !desired.covered.contains(&owner.scope);
    setting.is_prunable() && setting.owner(stored.resource.org.as_deref()).is_none_or(is_kept)
}

/// Returns whether a setting has the value that a new organization starts with.
fn is_initial(spec: &Spec) -> bool {
    match spec {
        Spec::HistoryRetention(limits) => *limits == HistoryRetentionBody::default(),
        Spec::CollectionPolicies(own) => {
            own.policies.is_empty() && own.peat_defaults != Some(false)
        }
        Spec::TwoPersonRule(enabled) => !enabled,
        Spec::Setting(setting) => setting.is_default() || setting.is_removed(),
        _ => false,
    }
}

fn create(declared: &Declared) -> Change<'_> {
    let resource = &declared.resource;
    let fields = differences(&Fields::new(), &resource.fields());
    let mut change = Change::new(Action::Create(declared), fields);
    change.secrets = SecretPlan::of_new(resource);
    change.conflict = change.secrets.conflict.take();
    change
}

fn delete(stored: &Stored) -> Change<'_> {
    let mut change = Change::new(Action::Delete(stored), Vec::new());
    change.secrets = SecretPlan::of_deleted(&stored.resource);
    change
}

fn update<'s>(declared: &'s Declared, stored: &'s Stored, update_secrets: bool) -> Change<'s> {
    let resource = &declared.resource;
    let mut fields = differences(&stored.resource.fields(), &resource.fields());
    fields.retain(|change| !(change.to.is_null() && resource.keeps_omitted(&change.field)));
    // The gateway omits this field if it is false.
    fields.retain(|change| {
        !(change.field == "enrollment.adopts_certificates"
            && change.from.is_null()
            && change.to == false)
    });
    let mut change = Change::new(Action::Update(declared, stored), fields);
    // Another topic or method often comes with other credentials.
    let resends =
        update_secrets || change.touches_destination() || change.touches("oidc.client_auth");
    let mut secrets = SecretPlan::of_update(&stored.resource, resource, resends);
    change.fields.retain(|one| !secrets.kept.contains(&one.field));
    let immutable = immutable(&stored.resource.spec, &resource.spec).map(|what| {
        format!("{what}; restore it in the file, or delete the resource yourself and apply again")
    });
    change.conflict =
        immutable.or_else(|| secrets.conflict.take()).or_else(|| omitted_keys(&change));
    change.secrets = secrets;
    change
}

/// Reports a SAML provider whose keys would be deleted because the file omits their names. A parsed file doesn't tell
/// an omitted list from the default one.
fn omitted_keys(change: &Change<'_>) -> Option<String> {
    let names =
        change.fields.iter().find(|one| one.field == "saml.key_names" && one.to.is_null())?;
    Some(format!(
        "the default saml.key_names would delete its private keys; write `key_names: {}`, or return to the default \
         with `idp update`",
        names.from
    ))
}

/// Returns the fields that differ, ordered by path.
pub(super) fn differences(from: &Fields, to: &Fields) -> Vec<FieldChange> {
    let paths: BTreeSet<_> = from.keys().chain(to.keys()).collect();
    let value = |fields: &Fields, path: &String| fields.get(path).cloned().unwrap_or_default();
    (paths.into_iter().filter(|path| from.get(*path) != to.get(*path)))
        .map(|path| FieldChange {
            field: path.clone(),
            from: value(from, path),
            to: value(to, path),
        })
        .collect()
}

/// Describes a difference that no request can make. Recreating the resource would lose a root of trust, a cursor or
/// role bindings, so that is left to a person.
fn immutable(from: &Spec, to: &Spec) -> Option<&'static str> {
    use std::mem::discriminant;
    let has_bucket =
        |sink: &Sink| sink.options.as_ref().is_some_and(|options| options.s3.is_some());
    match (from, to) {
        (Spec::Formation(from), Spec::Formation(to)) if from.shared_port != to.shared_port => {
            Some("shared_port can't be changed")
        }
        (Spec::Provider(from), Spec::Provider(to)) if from.settings().0 != to.settings().0 => {
            Some("a provider's kind can't be changed")
        }
        (Spec::Sink(from), Spec::Sink(to))
            if from.sink_type.as_ref().map(discriminant)
                != to.sink_type.as_ref().map(discriminant) =>
        {
            Some("a sink's type can't be changed")
        }
        (Spec::Sink(from), Spec::Sink(to)) if has_bucket(from) && !has_bucket(to) => {
            Some("without options.s3, the sink would write to the leader's disk")
        }
        _ => None,
    }
}

/// Reports an allow rule that the files list before one that the gateway would evaluate first. Among equal
/// priorities the older rule decides what a device is granted, and no request changes a rule's age.
fn misordered(declared: &Declared, desired: &Desired, live: &Live) -> Option<String> {
    let rule = allow_rule(declared)?;
    let id = |one: &Declared| live.resources.get(&one.resource.key()).map(|stored| &stored.id);
    let grant =
        |rule: &RuleBody| json!([rule.tier, rule.permissions, rule.certificate_validity_ms]);
    let overlap = |a: &Option<String>, b: &Option<String>| a.is_none() || b.is_none() || a == b;
    let later = desired.resources.iter().skip_while(|one| !std::ptr::eq(*one, declared)).skip(1);
    let mut siblings = later.filter(|one| one.resource.org == declared.resource.org);
    let older = siblings.find(|one| {
        allow_rule(one).is_some_and(|other| {
            other.priority == rule.priority
                && overlap(&other.app_id, &rule.app_id)
                && overlap(&other.idp_id, &rule.idp_id)
                && id(one).is_some_and(|other| id(declared).is_none_or(|own| other < own))
                && grant(other) != grant(rule)
        })
    })?;
    Some(format!(
        "it is listed before {} ({}), which has the same priority but is older and therefore evaluated first; give \
         them different priorities, or swap them",
        older.resource, older.source
    ))
}

fn allow_rule(declared: &Declared) -> Option<&RuleBody> {
    match &declared.resource.spec {
        Spec::Rule(rule) if rule.effect == RuleEffect::Allow => Some(rule),
        _ => None,
    }
}

/// Returns whether deleting this kind of resource destroys a root of trust.
pub(super) fn holds_root_of_trust(kind: Kind) -> bool {
    matches!(kind, Kind::Organization | Kind::Formation)
}

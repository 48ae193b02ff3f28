//! Writes the cluster's resources as a configuration file. The text depends on nothing that a cluster generates.

use peat_gateway_api_types::{RuleBody, RuleEffect};
use serde_json::{Map, Value};
use serde_saphyr::{Location, Spanned};

use super::files::VERSION;
use super::format::{Document, List, Organization, Platform};
use super::live::{Live, Stored, convert};
use super::resource::{Kind, Spec};
use crate::Failure;

/// Returns the document for everything in `live`. Empty lists are included, so that `diff` notices additions.
pub(super) fn document(live: &Live, is_whole_cluster: bool) -> Result<Document, Failure> {
    let platform = contents(live, None, Organization::default())?;
    let organizations = live.list(&(None, Kind::Organization)).filter_map(|stored| {
        let Spec::Organization(own) = &stored.resource.spec else { return None };
        Some(contents(live, Some(&stored.id), (**own).clone()).map(unlocated))
    });
    Ok(Document {
        version: VERSION,
        all_organizations: is_whole_cluster,
        platform: is_whole_cluster.then_some(Platform {
            providers: platform.providers,
            role_bindings: platform.role_bindings,
            settings: platform.settings,
        }),
        organizations: Some(organizations.collect::<Result<_, _>>()?),
    })
}

/// Fills the lists of `into` with an owner's resources.
fn contents(
    live: &Live,
    org: Option<&str>,
    mut into: Organization,
) -> Result<Organization, Failure> {
    let list = |kind| live.list(&(org.map(str::to_owned), kind));
    let mut rules: Vec<&Stored> = list(Kind::Rule).collect();
    // The order of creation breaks ties, and `apply` creates rules in the order of the file.
    rules.sort_by_key(|&stored| match &stored.resource.spec {
        Spec::Rule(rule) => Some((rank(rule), &stored.id)),
        _ => None,
    });
    into.formations = empty();
    into.providers = empty();
    into.rules = empty();
    into.sinks = empty();
    into.role_bindings = empty();
    let mut settings: Vec<Map<String, Value>> = Vec::new();
    let others = Kind::OF_ORGANIZATION.into_iter().filter(|kind| *kind != Kind::Rule);
    for stored in others.flat_map(list).chain(rules) {
        match stored.resource.spec.clone() {
            Spec::Formation(formation) => push(&mut into.formations, *formation),
            Spec::CollectionPolicies(mut own) => {
                own.peat_defaults.take_if(|is_on| *is_on);
                if !own.policies.is_empty() || own.peat_defaults.is_some() {
                    push(&mut into.collection_policies, own);
                }
            }
            Spec::Provider(provider) => push(&mut into.providers, *provider),
            Spec::Rule(rule) => push(&mut into.rules, *rule),
            Spec::Sink(sink) => push(&mut into.sinks, *sink),
            Spec::Setting(setting) => match (setting.entry(), settings.last_mut()) {
                (entry, Some(last))
                    if entry
                        .get("formation")
                        .is_some_and(|app| last.get("formation") == Some(app)) =>
                {
                    last.extend(entry);
                }
                (entry, _) => settings.push(entry),
            },
            Spec::RoleBinding(binding) => push(&mut into.role_bindings, binding),
            Spec::HistoryRetention(limits) => into.history_retention = Some(limits),
            Spec::TwoPersonRule(enabled) => into.two_person_rule = Some(enabled),
            Spec::Organization(_) => {}
        }
    }
    let settings =
        settings.into_iter().map(|entry| convert("an entry", entry.into()).map(unlocated));
    into.settings = Some(settings.collect::<Result<_, _>>()?);
    Ok(into)
}

/// Returns what the gateway orders rules by, before their age.
fn rank(rule: &RuleBody) -> (Option<u32>, bool) {
    (rule.priority, rule.effect == RuleEffect::Allow)
}

fn empty<T>() -> List<T> {
    Some(Vec::new())
}

fn push<T>(list: &mut List<T>, item: T) {
    list.get_or_insert_default().push(unlocated(item));
}

fn unlocated<T>(item: T) -> Spanned<T> {
    Spanned::new(item, Location::UNKNOWN, Location::UNKNOWN)
}

//! `formation policy`: how each collection's documents end, and how their versions are ordered.

use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{PoliciesBody, PoliciesView, PolicyRule};
use peat_gateway_client::requests;
use peat_gateway_state::record::{CollectionPolicy, may_remove_more};
use serde_json::{Map, Value, json};

use super::dry_run::{self, DryRun};
use super::leading::FormationArgument;
use super::output::Format;
use super::{Context, Exit, Failure, confirm, durations, input, output};

#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    /// List the policies; the first that matches a collection applies
    List {
        #[command(flatten)]
        formation: FormationArgument,
    },
    /// Change options of the policy that applies to a collection or pattern; omitted options stay as they are
    Update(Update),
    /// Add the policy of a collection or pattern, or replace it; omitted options are reset
    Set(Set),
    /// Remove the policy of a collection or pattern; documents that have expired don't return
    Remove {
        #[command(flatten)]
        target: FormationArgument<Collection>,
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Switch on or off what applies beneath the policies: the version fields of Peat's types, and `_deleted`
    Defaults {
        #[command(flatten)]
        target: FormationArgument<Switch>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Add Peat's own policies, so that beacons and platforms expire, and deleted documents lose their history
    Preset {
        #[command(flatten)]
        formation: FormationArgument,
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Args, Debug)]
pub(crate) struct Collection {
    /// Collection, or a pattern in which `*` matches any text
    collection: String,
}

#[derive(Args, Debug)]
pub(crate) struct Switch {
    /// Whether they apply; in a new formation, they do
    #[arg(value_parser = ["on", "off"], ignore_case = true)]
    state: String,
}

#[derive(Args, Debug)]
pub(crate) struct Set {
    #[command(flatten)]
    target: FormationArgument<Collection>,
    /// Delete a document after this long without an update, such as `1h`
    #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS)]
    expire_after: Option<u64>,
    /// Delete a document when no device holds it any more
    #[arg(long)]
    expire_unheld: bool,
    /// Treat `_deleted: true` as a deletion
    #[arg(long)]
    soft_delete: bool,
    /// Neither store nor deliver the documents, and delete those that are stored
    #[arg(long, conflicts_with_all = ["expire_after", "expire_unheld", "soft_delete", "version_fields"])]
    ignore: bool,
    /// Dotted path of a timestamp or counter that decides which version is newer; repeat it for alternatives
    #[arg(long = "version-field", value_name = "PATH", value_delimiter = ',')]
    version_fields: Vec<String>,
    /// How long a disconnected device still counts as holding its documents [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS)]
    absence: Option<u64>,
    /// Keep each observed version for this long after it was superseded, for `document history` and `--at`
    #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS, conflicts_with = "ignore")]
    keep_versions: Option<u64>,
    /// Dotted paths of the position's coordinates, if the usual names don't find it
    #[arg(long, value_name = "LATITUDE,LONGITUDE", value_parser = two_paths)]
    position_fields: Option<(String, String)>,
    /// Dotted path of the time at which the device wrote a version [default: Peat's own, such as `timestamp`]
    #[arg(long, value_name = "PATH")]
    time_field: Option<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

#[derive(Args, Debug)]
pub(crate) struct Update {
    #[command(flatten)]
    set: Set,
    /// Options to reset
    #[arg(long, value_name = "OPTION", value_delimiter = ',', value_parser = OPTIONS.map(|(flag, _)| flag))]
    unset: Vec<String>,
}

/// The flag of each option, and its fields.
const OPTIONS: [(&str, &[&str]); 9] = [
    ("expire-after", &["expire_after_ms"]),
    ("expire-unheld", &["expire_unheld"]),
    ("soft-delete", &["soft_delete"]),
    ("ignore", &["ignore"]),
    ("version-field", &["version_fields"]),
    ("absence", &["absence_ms"]),
    ("keep-versions", &["keep_versions_ms"]),
    ("position-fields", &["latitude_field", "longitude_field"]),
    ("time-field", &["time_field"]),
];

fn two_paths(text: &str) -> Result<(String, String), &'static str> {
    match Vec::from_iter(text.split([',', ';']).map(str::trim))[..] {
        [latitude, longitude] => Ok((latitude.to_owned(), longitude.to_owned())),
        _ => Err("expected two dotted paths, such as gps.lat,gps.lon"),
    }
}

impl Set {
    fn rule(self) -> PolicyRule {
        let mut rule = PolicyRule::new(self.target.operands.collection);
        rule.expire_after_ms = self.expire_after;
        rule.absence_ms = self.absence;
        rule.version_fields = self.version_fields;
        rule.expire_unheld = self.expire_unheld;
        rule.soft_delete = self.soft_delete;
        rule.ignore = self.ignore;
        rule.keep_versions_ms = self.keep_versions;
        rule.time_field = self.time_field;
        (rule.latitude_field, rule.longitude_field) = self.position_fields.unzip();
        rule
    }
}

/// Runs the subcommand, and prints the resulting policies.
///
/// # Errors
/// The operator declined, or the gateway rejects a request or is unreachable.
pub(crate) async fn run(context: &Context, org: &str, verb: Verb) -> Result<(), Failure> {
    let app = match &verb {
        Verb::List { formation } | Verb::Preset { formation, .. } => formation.id(),
        Verb::Set(Set { target, .. })
        | Verb::Update(Update { set: Set { target, .. }, .. })
        | Verb::Remove { target, .. } => target.id(),
        Verb::Defaults { target, .. } => target.id(),
    };
    let is_dry_run = match &verb {
        Verb::List { .. } => false,
        Verb::Set(Set { dry_run, .. })
        | Verb::Update(Update { set: Set { dry_run, .. }, .. })
        | Verb::Remove { dry_run, .. }
        | Verb::Defaults { dry_run, .. }
        | Verb::Preset { dry_run, .. } => dry_run.is_set(),
    };
    let response = context.client.send(requests::get_policies(org, &app)).await?;
    let stored = response.decode()?;
    let mut body = PoliciesBody::new(stored.policies.clone(), matches!(verb, Verb::Preset { .. }));
    let mut resets_options = false;
    let is_confirmed = match verb {
        Verb::List { .. } => return print(context, &stored),
        Verb::Preset { yes, .. } => yes,
        Verb::Defaults { target, .. } => {
            body.peat_defaults = Some(target.operands.state.eq_ignore_ascii_case("on"));
            true
        }
        Verb::Remove { target, yes, .. } => {
            let Collection { collection } = target.operands;
            let at = body.policies.iter().position(|rule| rule.collection == collection);
            let missing = || {
                Failure::new(
                    Exit::Usage,
                    format!("{app} has no policy for {collection}; see `formation policy list`"),
                )
            };
            body.policies.remove(at.ok_or_else(missing)?);
            yes
        }
        Verb::Set(set) => {
            let yes = set.yes;
            let rule = set.rule();
            let old = applying(&body.policies, &rule.collection);
            let new = options(&rule);
            let reset = old.iter().filter(|(field, _)| !new.contains_key(*field));
            let describe = |(field, value): (&String, &Value)| {
                let words = durations::spell_out_field(field, value);
                format!("{field} ({})", words.unwrap_or_else(|| value.to_string()))
            };
            let reset: Vec<String> = reset.map(describe).collect();
            if !reset.is_empty() {
                let warning = format!(
                    "this resets the options of {} that it omits: {}; to keep them, use `formation policy update`",
                    rule.collection,
                    reset.join(", ")
                );
                eprintln!("warning: {}", replace_invisible(&warning));
                resets_options = true;
            }
            insert(&mut body.policies, rule);
            yes
        }
        Verb::Update(Update { set, unset }) => {
            let yes = set.yes;
            let rule = set.rule();
            let mut fields = applying(&body.policies, &rule.collection);
            for (_, names) in OPTIONS.iter().filter(|(flag, _)| unset.iter().any(|one| one == flag))
            {
                fields.retain(|field, _| !names.contains(&field.as_str()));
            }
            fields.extend(options(&rule));
            fields.insert("collection".to_owned(), rule.collection.clone().into());
            insert(&mut body.policies, input::stored_setting(&fields.into())?.unwrap_or(rule));
            yes
        }
    };
    input::stored_setting::<Vec<PolicyRule>>(&response.json()["policies"])?;
    let request = requests::set_policies(org, &app, &body).if_match(Some(stored.revision));
    if is_dry_run {
        return dry_run::print(context, request).await;
    }
    if deletes_more(&stored.policies, &body) {
        eprintln!("This applies to the stored documents of {app} too.");
        let new = body.to_policies().unwrap_or_default().into_iter().map(PolicyRule::from);
        for rule in new.filter(|rule| !stored.policies.contains(rule)) {
            for limit in age_limits(&rule) {
                eprintln!("  {}: {limit}", replace_invisible(&rule.collection));
            }
        }
        dry_run::show_effects(context, request.clone()).await?;
        confirm::require(is_confirmed)?;
    } else if resets_options {
        confirm::ask(is_confirmed)?;
    }
    print(context, &context.client.call(request).await?)
}

/// Describes what a policy deletes by age.
fn age_limits(rule: &PolicyRule) -> Vec<String> {
    let mut limits = Vec::new();
    if let Some(age) = rule.expire_after_ms.map(durations::spell_out) {
        limits.push(format!("a document is deleted after {age} without an update"));
    }
    if let Some(age) = rule.absence_ms.filter(|_| rule.expire_unheld).map(durations::spell_out) {
        limits.push(format!("a disconnected device counts as holding its documents for {age}"));
    }
    if let Some(age) = rule.keep_versions_ms.map(durations::spell_out) {
        limits.push(format!("a version is deleted {age} after it was superseded"));
    }
    limits
}

/// Returns the options of the policy that applies to a collection or pattern today, which may be a wider pattern's.
fn applying(policies: &[PolicyRule], collection: &str) -> Map<String, Value> {
    let applies = |rule: &&PolicyRule| CollectionPolicy::from((*rule).clone()).matches(collection);
    policies.iter().find(applies).map(options).unwrap_or_default()
}

/// Returns the fields of a policy that don't have their defaults.
fn options(rule: &PolicyRule) -> Map<String, Value> {
    let defaults = json!(PolicyRule::new(rule.collection.clone()));
    let Value::Object(mut fields) = json!(rule) else { return Map::new() };
    fields.retain(|name, value| defaults[name] != *value);
    fields
}

/// Replaces the policy with the same pattern, or adds one before the first pattern that would hide it.
fn insert(policies: &mut Vec<PolicyRule>, rule: PolicyRule) {
    match policies
        .iter()
        .position(|other| CollectionPolicy::from(other.clone()).matches(&rule.collection))
    {
        Some(at) if policies[at].collection == rule.collection => policies[at] = rule,
        at => policies.insert(at.unwrap_or(policies.len()), rule),
    }
}

/// Whether new policies may delete documents that the stored ones keep.
pub(crate) fn deletes_more(stored: &[PolicyRule], new: &PoliciesBody) -> bool {
    let stored: Vec<CollectionPolicy> = stored.iter().cloned().map(Into::into).collect();
    new.to_policies().is_ok_and(|new| may_remove_more(&stored, &new))
}

fn print(context: &Context, view: &PoliciesView) -> Result<(), Failure> {
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&json!(view)))?);
    }
    let row = |rule: &PolicyRule| {
        let after = rule.expire_after_ms.map(|ms| format!("after {}", durations::spell_out(ms)));
        let expiry: Vec<String> =
            after.into_iter().chain(rule.expire_unheld.then(|| "when unheld".to_owned())).collect();
        let expires = match (rule.ignore, expiry.is_empty()) {
            (true, _) => "ignored".to_owned(),
            (false, true) => "never".to_owned(),
            (false, false) => expiry.join(", "),
        };
        let position = rule.latitude_field.as_ref().zip(rule.longitude_field.as_ref());
        json!({
            "collection": rule.collection,
            "expires": expires,
            "soft": rule.soft_delete,
            "fields": rule.version_fields.join(", "),
            "time": rule.time_field,
            "kept": rule.keep_versions_ms.map(durations::spell_out),
            "position": position.map(|(latitude, longitude)| format!("{latitude}, {longitude}")),
        })
    };
    let columns = [
        ("COLLECTION", "/collection"),
        ("EXPIRES", "/expires"),
        ("SOFT DELETE", "/soft"),
        ("VERSION FIELDS", "/fields"),
        ("KEEPS VERSIONS", "/kept"),
        ("POSITION FIELDS", "/position"),
        ("TIME FIELD", "/time"),
    ];
    if view.peat_defaults {
        eprintln!(
            "Peat's version fields, time fields and `_deleted` apply beneath the policies; see `formation policy defaults`."
        );
    }
    context.print_rows(&columns, &view.policies.iter().map(row).collect::<Vec<Value>>())
}

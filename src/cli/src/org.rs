//! `org`: manages organizations and their quotas.

use clap::{ArgGroup, Args, Subcommand};
use peat_gateway_api_types::{
    FormationUsage, NewOrganization, OrganizationPatch, OrganizationView, QuotaUse, QuotasPatch,
    Usage,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::json;

use super::confirm::Confirm;
use super::dry_run::{self, DryRun};
use super::fields::{columns, field};
use super::history::{self, Limits};
use super::leading::{self, OrgArgument};
use super::output::Column;
use super::{Connection, Context, Failure, Format, amount, org_move, output};

const NEW_ID_HELP: &str =
    "Organization ID: 1-128 letters, digits, '_' and '-'; can't be changed later";

/// Arguments of `org`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create an organization
    #[command(mut_arg(leading::FIRST, leading::help(NEW_ID_HELP)))]
    #[command(mut_arg("org", leading::help("Organization ID, instead of the first argument")))]
    Create {
        #[command(flatten)]
        org: OrgArgument,
        /// Display name; defaults to the ID
        #[arg(long)]
        display_name: Option<String>,
    },
    /// List all organizations
    List,
    /// Show an organization's quota usage
    Usage {
        #[command(flatten)]
        org: OrgArgument,
    },
    /// Show an organization
    Get {
        #[command(flatten)]
        org: OrgArgument,
    },
    /// Update an organization's name or quotas; omitted settings are left unchanged
    Update {
        #[command(flatten)]
        org: OrgArgument,
        /// Display name
        #[arg(long)]
        display_name: Option<String>,
        #[command(flatten)]
        quotas: Quotas,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Show the size of the document history, and its retention
    History {
        #[command(flatten)]
        org: OrgArgument,
    },
    /// Limit the document history, permanently deleting what exceeds a limit; an omitted limit is removed, unless you add --merge
    #[command(group(ArgGroup::new("limit").args(["max_age", "max_bytes"]).required(true).multiple(true)))]
    SetRetention {
        #[command(flatten)]
        org: OrgArgument,
        #[command(flatten)]
        limits: Limits,
        /// Keep the limit that is omitted, instead of removing it
        #[arg(long)]
        merge: bool,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        /// Don't ask before deleting history
        #[arg(long, short)]
        yes: bool,
    },
    /// Keep all document history from now on
    RemoveRetention {
        #[command(flatten)]
        org: OrgArgument,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
    },
    /// Move an organization to a new cluster, with its keys, certificates, documents, cursors and audit chain
    #[command(subcommand)]
    Move(org_move::Verb),
    /// Delete an organization with its formations, sinks, documents and journal
    Delete {
        #[command(flatten)]
        org: OrgArgument,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(Args, Debug)]
struct Quotas {
    /// Maximum number of formations
    #[arg(long, value_name = "N")]
    max_formations: Option<u32>,
    /// Maximum number of valid certificates per formation
    #[arg(long, value_name = "N")]
    max_peers_per_formation: Option<u32>,
    /// Maximum number of documents per formation
    #[arg(long, value_name = "N")]
    max_documents_per_formation: Option<u32>,
    /// Maximum number of sinks
    #[arg(long, value_name = "N")]
    max_cdc_sinks: Option<u32>,
    /// Maximum number of enrollments per hour
    #[arg(long, value_name = "N")]
    max_enrollments_per_hour: Option<u32>,
    /// Maximum size of the undelivered journal, such as 512MiB or 4GiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    max_journal_bytes: Option<u64>,
}

const COLUMNS: &[Column] = columns! { OrganizationView:
    ("ORG", org_id),
    ("NAME", display_name),
    ("MAX FORMATIONS", quotas.max_formations),
    ("MAX SINKS", quotas.max_cdc_sinks),
    ("CREATED", created_at),
    ("REVISION", revision),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let mut verb = arguments.verb;
    if let Verb::Usage { org }
    | Verb::Get { org }
    | Verb::History { org }
    | Verb::SetRetention { org, .. }
    | Verb::RemoveRetention { org, .. }
    | Verb::Update { org, .. }
    | Verb::Delete { org, .. } = &mut verb
    {
        org.id = context.org(Some(org.id())).await?;
    }
    let request = match verb {
        Verb::List => return context.list(requests::list_organizations(), COLUMNS).await,
        Verb::Create { org, display_name } => {
            let display_name = display_name.unwrap_or_else(|| org.id());
            requests::create_organization(&NewOrganization {
                org_id: org.id,
                display_name,
                quotas: None,
            })
        }
        Verb::Move(verb) => return org_move::run(&context, verb).await,
        Verb::Usage { org } => return usage(&context, &org.id).await,
        Verb::Get { org } => requests::get_organization(org.id),
        Verb::Update { org, display_name, quotas, if_match, dry_run, confirm } => {
            let patch = OrganizationPatch { display_name, quotas: quotas.patch() };
            let request = requests::update_organization(org.id, &patch).if_match(if_match);
            if dry_run.is_set() {
                return dry_run::print(&context, request).await;
            }
            if patch.quotas.is_some() {
                dry_run::confirm_effects(&context, request.clone(), &confirm).await?;
            }
            request
        }
        Verb::History { org } => return history::show(&context, &org.id).await,
        Verb::SetRetention { org, limits, merge, if_match, yes } => {
            return history::set_retention(
                &context,
                &org.id,
                limits.required()?,
                merge,
                if_match,
                yes,
            )
            .await;
        }
        Verb::RemoveRetention { org, if_match } => {
            let request = requests::delete_history_retention(org.id).if_match(if_match);
            return context.execute(request).await;
        }
        Verb::Delete { org, if_match, dry_run, confirm } => {
            let request = requests::delete_organization(org.id).if_match(if_match);
            return dry_run.delete(&context, request, &confirm).await.map(drop);
        }
    };
    context.show(request, COLUMNS).await
}

async fn usage(context: &Context, org: &str) -> Result<(), Failure> {
    let usage = context.client.send(requests::get_usage(org)).await?.into_json();
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&usage))?);
    }
    let used = field!(QuotaUse: used);
    let allowed = field!(QuotaUse: allowed);
    let mut rows = Vec::new();
    for owner in [&usage].into_iter().chain(field!(Usage: by_formation).items(&usage)) {
        let app = field!(FormationUsage: app_id).json(owner);
        // Every object is a quota, so the table includes those that a newer gateway adds.
        let quotas = owner.as_object().into_iter().flatten().filter(|(_, value)| value.is_object());
        rows.extend(
            quotas.map(|(name, quota)| json!([name, app, used.json(quota), allowed.json(quota)])),
        );
    }
    let undelivered = field!(Usage: undelivered_journal_bytes);
    rows.push(json!([undelivered.name(), null, undelivered.json(&usage), null]));
    context
        .print_rows(&[("QUOTA", "/0"), ("FORMATION", "/1"), ("USED", "/2"), ("LIMIT", "/3")], &rows)
}

impl Quotas {
    /// Returns the specified quotas, or `None` if there are none.
    fn patch(&self) -> Option<QuotasPatch> {
        let counts = [
            self.max_formations,
            self.max_peers_per_formation,
            self.max_documents_per_formation,
            self.max_cdc_sinks,
            self.max_enrollments_per_hour,
        ];
        let is_specified = counts.iter().any(Option::is_some) || self.max_journal_bytes.is_some();
        is_specified.then_some(QuotasPatch {
            max_formations: self.max_formations,
            max_peers_per_formation: self.max_peers_per_formation,
            max_documents_per_formation: self.max_documents_per_formation,
            max_cdc_sinks: self.max_cdc_sinks,
            max_enrollments_per_hour: self.max_enrollments_per_hour,
            max_journal_bytes: self.max_journal_bytes,
        })
    }
}

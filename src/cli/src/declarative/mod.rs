//! Configuration as code: `export`, `diff` and `apply` (ADR 0052).
//!
//! ```text
//!   YAML ──► files ──► normalize ──┐
//!                                  ├──► plan ──► check ──► write ──► API
//!   API ───► live ─────────────────┤      └─────► report ◄───┘
//!                                  └──► export ──► YAML
//! ```
//!
//! Nothing is remembered between runs. Each one compares the files with the cluster, so repeating an interrupted
//! `apply` finishes it.

mod caller;
mod check;
mod export;
mod files;
mod format;
mod lenient;
mod live;
mod normalize;
mod permissions;
mod plan;
mod ports;
mod renames;
mod report;
mod resource;
mod secret;
mod secret_plan;
mod setting;
mod settings;
pub(crate) mod show;
mod spellings;
mod stored_defaults;
mod syntax_error;
#[cfg(test)]
mod tests;
mod unmanaged;
mod variables;
mod warnings;
mod write;

use std::path::PathBuf;

use clap::Args;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_client::Client;
use peat_gateway_config::{Process, path_argument};
use serde_json::json;

use self::files::Desired;
use self::live::Live;
use self::plan::{Change, Options, Plan};
use self::report::{Outcome, Report};
use self::resource::{Resource, Spec};
use self::write::{SecretValues, Written};
use crate::confirm::Warnings;
use crate::output::{self, Format};
use crate::{Connection, Exit, Failure, exit_of};

/// The arguments of `export`.
#[derive(Args, Debug)]
pub struct ExportArguments {
    /// Export only this organization [default: all, and the platform's providers and role bindings]
    #[arg(long)]
    org: Option<String>,
    /// Print the JSON Schema of the format, without contacting a gateway
    #[arg(long, conflicts_with = "org")]
    schema: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `diff`, which `apply` also has.
#[derive(Args, Debug)]
pub struct DiffArguments {
    /// YAML file, directory of YAML files, or - for stdin; can be repeated
    #[arg(short, long = "file", value_name = "PATH", required = true, value_parser = path_argument())]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `apply`.
#[derive(Args, Debug)]
pub struct ApplyArguments {
    /// Delete the resources that are missing from a list that the files contain
    #[arg(long)]
    prune: bool,
    /// Show and validate the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Send all secrets that the files refer to again, which is how a changed secret is applied
    #[arg(long)]
    update_secrets: bool,
    #[command(flatten)]
    confirmed: Confirmations,
    #[command(flatten)]
    warnings: Warnings,
    #[command(flatten)]
    input: DiffArguments,
}

/// The options that permit dangerous changes.
#[derive(Args, Clone, Copy, Debug)]
struct Confirmations {
    /// Let --prune delete formations and organizations, which permanently destroys their roots of trust
    #[arg(long, requires = "prune")]
    delete_roots_of_trust: bool,
    /// Allow a stricter history_retention or audit_retention, which permanently deletes history, and collection policies that may
    /// delete stored documents
    #[arg(long)]
    delete_history: bool,
    /// Allow changes that take away your own roles or change the provider that you signed in through
    #[arg(long)]
    allow_lockout: bool,
    /// Allow a new mesh_access to disconnect devices
    #[arg(long)]
    disconnect_devices: bool,
}

/// Prints the cluster's configuration.
pub(crate) async fn export(arguments: ExportArguments) -> Result<(), Failure> {
    if arguments.schema {
        return Ok(output::write(&format::schema())?);
    }
    let context = arguments.connection.connect(&Process)?;
    let org = context.optional_org(arguments.org).await?;
    let live = Live::read_all(&context.client, org.as_deref()).await?;
    for warning in live.warnings() {
        eprintln!("peat-gateway: warning: {}", replace_invisible(&warning));
    }
    let document = export::document(&live, org.is_none())?;
    let omitted = settings::NOT_EXPORTED;
    if context.format == Format::Json {
        eprintln!("peat-gateway: not exported: {}", omitted.join("; "));
        return Ok(output::write(&output::json(&json!(document)))?);
    }
    let options = serde_saphyr::ser_options! { compact_list_indent: false };
    let text = serde_saphyr::to_string_with_options(&document, options)
        .map_err(|error| Failure::new(Exit::Failed, format!("could not write YAML: {error}")))?;
    // Whoever applies the file later hasn't seen the warnings.
    let omitted = omitted.map(str::to_owned).into_iter().chain(live.warnings());
    let lines: Vec<String> =
        omitted.map(|what| format!("#   {}\n", replace_invisible(&what))).collect();
    let omitted = lines.concat();
    let banner = crate::security::sign_in_page(&context.client).await?.banner;
    let heading = banner.map(|banner| format!("# {}\n", replace_invisible(&banner.text)));
    let heading = heading.unwrap_or_default();
    Ok(output::write(&format!("{heading}{text}# Not exported:\n{omitted}"))?)
}

/// Prints how the cluster differs from the files. Needs only read permissions, and reads no secret.
pub(crate) async fn diff(arguments: DiffArguments) -> Result<(), Failure> {
    let (_, desired, live, report) = arguments.read(true).await?;
    let plan = checked_plan(&desired, &live, Options { prune: true, update_secrets: false })?;
    report.plan(&plan)?;
    report.finish(&plan)?;
    if plan.changes.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(Exit::Differs, "the cluster differs from the files"))
    }
}

/// Changes the cluster to match the files.
pub(crate) async fn apply(arguments: ApplyArguments) -> Result<(), Failure> {
    let ApplyArguments { prune, dry_run, update_secrets, confirmed, warnings, input } = arguments;
    let (client, desired, live, mut report) = input.read(prune).await?;
    let mut plan = checked_plan(&desired, &live, Options { prune, update_secrets })?;
    let prepared = check::prepare(&client, &desired, &live, &mut plan, confirmed).await;
    report.plan(&plan)?;
    let confirmed_plan = |secrets| confirm_plan(&plan, warnings, dry_run).map(|()| secrets);
    let result = match prepared.and_then(confirmed_plan) {
        Err(failure) => Err(failure),
        Ok(_) if dry_run => report.line("Dry run: nothing was changed."),
        Ok(secrets) => Box::pin(execute(&client, &plan, &secrets, confirmed, &mut report)).await,
    };
    report.finish(&plan)?;
    result
}

/// Decides whether to continue after the plan's warnings.
fn confirm_plan(plan: &Plan<'_>, warnings: Warnings, is_dry_run: bool) -> Result<(), Failure> {
    let written = plan.changes.iter().filter_map(Change::declared);
    let count = written.flat_map(variables::warnings).count()
        + plan.changes.iter().map(|change| change.warnings.len()).sum::<usize>();
    warnings.check(count)?;
    if is_dry_run || count == 0 {
        Ok(())
    } else if plan.changes.iter().any(|change| change.is_dangerous) {
        warnings.require()
    } else {
        warnings.ask()
    }
}

impl DiffArguments {
    /// Reads the files, and the part of the cluster that they cover.
    async fn read(self, prune: bool) -> Result<(Client, Desired, Live, Report), Failure> {
        let desired = Desired::read(&self.files);
        let mut desired = desired.map_err(|problems| rejected(Exit::Rejected, &problems))?;
        let context = self.connection.connect(&Process)?;
        let live = Live::read_for(&context.client, &desired).await?;
        stored_defaults::keep(&mut desired, &live, prune);
        let unexpanded = desired.resources.iter().flat_map(variables::warnings);
        let of_files = unexpanded.chain(ports::mismatches(&desired, &live)).collect();
        let unmanaged = Box::pin(unmanaged::find(&context.client, &desired, &live)).await;
        let report = Report::new(context.format, live.warnings(), of_files, unmanaged);
        Ok((context.client, desired, live, report))
    }
}

fn checked_plan<'s>(
    desired: &'s Desired,
    live: &'s Live,
    options: Options,
) -> Result<Plan<'s>, Failure> {
    let plan = Plan::new(desired, live, options);
    let problems = check::references(desired, live, &plan);
    if problems.is_empty() { Ok(plan) } else { Err(rejected(Exit::Rejected, &problems)) }
}

/// Makes the changes in order, and stops at the first failure, because later changes may depend on it.
async fn execute(
    client: &Client,
    plan: &Plan<'_>,
    secrets: &[SecretValues],
    confirmed: Confirmations,
    report: &mut Report,
) -> Result<(), Failure> {
    let mut failed = None;
    let mut pending_providers = Vec::new();
    for (change, secrets) in plan.changes.iter().zip(secrets) {
        if failed.is_some() {
            report.result(change, Outcome::Planned, None)?;
            continue;
        }
        match write::write(client, change, secrets, confirmed).await {
            Ok(Written::Applied(detail)) => report.result(change, Outcome::Applied, detail)?,
            Ok(Written::Pending(next)) => {
                if let Resource { org: Some(org), spec: Spec::Provider(provider) } =
                    change.resource()
                {
                    pending_providers.push(format!("{org}:{}", provider.idp_id));
                }
                report.result(change, Outcome::Pending, Some(next))?;
            }
            Err(error)
                if error.code() == Some("not_found")
                    && matches!(&change.resource().spec, Spec::RoleBinding(binding) if pending_providers.contains(&binding.subject.provider)) =>
            {
                let next = "its provider is pending approval".to_owned();
                report.result(change, Outcome::Pending, Some(next))?;
            }
            Err(error) => {
                let outcome =
                    if error.is_outcome_unknown() { Outcome::Unknown } else { Outcome::Failed };
                report.result(change, outcome, Some(error.to_string()))?;
                failed = Some((change, error));
            }
        }
    }
    let applied = report.count(Outcome::Applied);
    let pending = report.count(Outcome::Pending);
    let progress = format!("applied {applied} of {} planned changes", plan.changes.len());
    if let Some((change, error)) = failed {
        // The other exit codes promise that nothing was changed. One change can take two requests.
        let exit = if exit_of(&error) == Exit::UnknownOutcome {
            Exit::UnknownOutcome
        } else {
            Exit::Failed
        };
        let problem = change.problem(format!("could not {} it: {error}", change.verb()));
        let problem = replace_invisible(&problem);
        return Err(Failure::new(
            exit,
            format!("{problem}\n{progress}; fix the cause and apply again to finish"),
        ));
    }
    if pending > 0 {
        let message = format!("{progress}; {pending} pending a second person's approval");
        return Err(Failure::new(Exit::ApprovalPending, message));
    }
    if applied == 0 { Ok(()) } else { report.line(&format!("Done: {progress}.")) }
}

/// Returns the failure for problems that were found before the first write.
fn rejected(exit: Exit, problems: &[String]) -> Failure {
    let lines: Vec<_> = problems.iter().map(|problem| replace_invisible(problem)).collect();
    let noun = if lines.len() == 1 { "problem" } else { "problems" };
    let count = lines.len();
    Failure::new(exit, format!("found {count} {noun}; nothing was changed\n{}", lines.join("\n")))
}

//! `peat-gateway import`: copies the store of the single-node gateway into a running cluster (ADR 0056).
//!
//! ```text
//!   redb file ─┐                                                        ┌─► POST /cluster/import
//!              ├─► source: rows ─► plan: records, with what changed ─► transfer
//!   Postgres ──┘                    ▲                                   └─► report, exit code
//!                     keys: the old gateway's, to decrypt each genesis
//! ```
//!
//! The command keeps no state. The cluster remembers which records it has imported, so a run can be repeated.

mod keys;
mod plan;
mod records;
mod renames;
mod report;
mod source;
mod transfer;

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use peat_gateway_cli::{Connection, Exit, Failure, Format, output};
use peat_gateway_client::Client;
use peat_gateway_config::{Process, path_argument};
use tokio::signal::unix::{SignalKind, signal};

use self::keys::OldKeys;
use self::plan::Planner;
use self::renames::Rename;
use self::report::{Outcome, Report};
use self::transfer::Transfer;

/// The arguments of `peat-gateway import`.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("source").required(true).args(["redb", "postgres", "postgres_url_file"]).multiple(true))]
#[command(
    after_help = "The old gateway's keys are read from its own variables: PEAT_KEK, PEAT_KMS_KEY_ARN, or \
PEAT_VAULT_ADDR with PEAT_VAULT_TOKEN and PEAT_VAULT_TRANSIT_KEY. The cluster's keys are tried too.\n\n\
Exits with status 10 if only obsolete records were left out, and with 11 if others were."
)]
pub struct Arguments {
    /// The old gateway's gateway.redb, or the directory that contains it
    #[arg(long, value_name = "PATH", value_parser = path_argument(), conflicts_with_all = ["postgres", "postgres_url_file", "server_ca", "client_certificate"])]
    redb: Option<PathBuf>,
    /// Read the old gateway's Postgres database, whose URL is in PEAT_STORAGE_POSTGRES_URL
    #[arg(long)]
    postgres: bool,
    /// Read the Postgres database whose URL is in this file
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    postgres_url_file: Option<PathBuf>,
    /// PEM file with the CAs that sign the Postgres server's certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    server_ca: Option<PathBuf>,
    /// PEM file with the client certificate to present to the Postgres server
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_key")]
    client_certificate: Option<PathBuf>,
    /// PEM file with the private key for --client-certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_certificate")]
    client_key: Option<PathBuf>,
    /// File that contains the old gateway's local key [default: PEAT_KEK or PEAT_KEK_FILE]
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    kek_file: Option<PathBuf>,
    /// PEM file with the CAs that sign Vault's certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    vault_ca: Option<PathBuf>,
    /// Import an organization (OLD=NEW) or a formation (ORG/OLD=NEW) under another ID; can be repeated
    #[arg(long, value_name = "OLD=NEW")]
    rename: Vec<Rename>,
    /// Put the formations on the shared UDP port
    #[arg(long)]
    shared_port: bool,
    /// Report what would happen, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Exit with status 0 if only obsolete records, such as expired tokens, were left out
    #[arg(long)]
    allow_obsolete: bool,
    /// Also write the report to this file, as JSON; only an earlier report is replaced
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    report: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the import and prints its report.
///
/// # Errors
/// The store can't be read, the cluster can't be used, or something was left out.
pub async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.clone().connect(&Process)?;
    arguments.report.as_deref().map_or(Ok(()), report::check_destination)?;
    let mut report = Report::new(arguments.dry_run);
    // As a container's first process, the command would otherwise ignore these signals.
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let interrupted = || Err(Failure::new(Exit::Interrupted, "the import was interrupted"));
    let result = tokio::select! {
        result = Box::pin(import(&arguments, &context.client, &mut report)) => result,
        _ = terminate.recv() => interrupted(),
        _ = interrupt.recv() => interrupted(),
    };
    if !report.has_started() {
        return result;
    }
    report.set_finished(result.is_ok());
    output::write(&if context.format == Format::Json { report.json() } else { report.tables() })?;
    if let Some(file) = &arguments.report {
        std::fs::write(file, report.json()).map_err(|error| {
            Failure::new(
                Exit::Failed,
                format!("could not write the report to {}: {error}", file.display()),
            )
        })?;
    }
    result.map_err(|failure| {
        let message = format!(
            "{}; the import is incomplete, and running it again continues it",
            failure.message()
        );
        Failure::new(failure.exit(), message)
    })?;
    let tense = if arguments.dry_run { "would be" } else { "were" };
    if report.has(Outcome::LeftOut) {
        let message = format!(
            "some records {tense} left out; fix the causes in the report and run the import again"
        );
        Err(Failure::new(Exit::RecordsLeftOut, message))
    } else if report.has(Outcome::Obsolete) && !arguments.allow_obsolete {
        let message =
            format!("only obsolete records {tense} left out; --allow-obsolete accepts that");
        Err(Failure::new(Exit::ObsoleteLeftOut, message))
    } else {
        Ok(())
    }
}

async fn import(
    arguments: &Arguments,
    client: &Client,
    report: &mut Report,
) -> Result<(), Failure> {
    let keys = OldKeys::load(arguments, &Process)?;
    let store = source::read(arguments, &Process).await?;
    renames::check(&arguments.rename, &store)?;
    let mut transfer = Transfer::new(client, arguments.dry_run, store.records());
    transfer.check_cluster().await?;
    report.start(&store);
    let mut planner = Planner::new(arguments, keys);
    for organization in planner.organizations(store, report) {
        let plan = planner.plan(organization, report).await;
        transfer.organization(plan, report).await?;
    }
    transfer.finish();
    Ok(())
}

/// Builds the failure for an invalid argument or variable.
fn usage(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, message)
}

//! `org move`: moves an organization to a new cluster. Every step can be repeated after an interruption.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_api_types::{AcceptanceBody, HandoverBody, MoveState, MoveView};
use peat_gateway_client::requests;
use peat_gateway_config::path_argument;
use serde_json::json;

use super::fields::columns;
use super::leading::OrgArgument;
use super::output::Column;
use super::snapshot::Download;
use super::{Context, Exit, Failure, Format, confirm, wait};

/// How long `start` waits for the sinks to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The steps of a move.
#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// On the source: stop the organization, and save the snapshot that `snapshot restore` makes its new cluster from
    Start {
        #[command(flatten)]
        target: OrgArgument<SnapshotFile>,
        /// Replace FILE once the new snapshot is complete
        #[arg(long)]
        overwrite: bool,
        /// Don't ask before stopping the organization
        #[arg(long, short)]
        yes: bool,
    },
    /// Show how far the move has come in a cluster, and the next step
    Status {
        #[command(flatten)]
        org: OrgArgument,
    },
    /// On the source: permanently give the organization to its new cluster, and print the release code
    HandOver {
        #[command(flatten)]
        org: OrgArgument,
        /// The receipt that `org move status` shows on the target
        #[arg(long)]
        receipt: String,
        /// Replace the target of an earlier handover, which must be permanently gone and never have run the organization
        #[arg(long)]
        replace: bool,
        /// Don't ask before giving the organization up
        #[arg(long, short)]
        yes: bool,
    },
    /// On the target: start the organization
    Accept {
        #[command(flatten)]
        org: OrgArgument,
        /// The code that `org move hand-over` printed on the source
        #[arg(long, value_name = "CODE")]
        release_code: String,
    },
    /// On the source: cancel the move before its handover, and resume the organization
    Cancel {
        #[command(flatten)]
        org: OrgArgument,
    },
}

#[derive(Args, Debug)]
pub(super) struct SnapshotFile {
    /// File to write, or - for stdout; an existing file is replaced only with --overwrite
    #[arg(value_parser = path_argument())]
    file: PathBuf,
}

const COLUMNS: &[Column] = columns! { MoveView:
    ("STATE", state),
    ("SINCE", began_at),
    ("SOURCE", source),
    ("TARGET", target),
    ("RECEIPT", receipt),
    ("RELEASE CODE", release_code),
};

/// Runs the subcommand.
///
/// # Errors
/// The operator declined, the snapshot can't be saved, or the gateway rejects a request or is unreachable.
pub(super) async fn run(context: &Context, verb: Verb) -> Result<(), Failure> {
    let specified = match &verb {
        Verb::Start { target, .. } => target.id(),
        Verb::Status { org }
        | Verb::HandOver { org, .. }
        | Verb::Accept { org, .. }
        | Verb::Cancel { org } => org.id(),
    };
    let org = &context.org(Some(specified)).await?;
    let request = match verb {
        Verb::Start { target, overwrite, yes } => {
            return start(context, org, &target.operands.file, overwrite, yes).await;
        }
        Verb::Status { .. } => requests::get_move(org),
        Verb::HandOver { receipt, replace, yes, .. } => {
            eprintln!(
                "This permanently gives '{org}' to the cluster that issued the receipt. It can't be resumed here."
            );
            confirm::ask(yes)?;
            let mut body = HandoverBody::default();
            body.receipt = receipt;
            body.replace = replace;
            requests::hand_over_organization(org, &body)
        }
        Verb::Accept { release_code, .. } => {
            let mut body = AcceptanceBody::default();
            body.release_code = release_code;
            requests::accept_organization(org, &body)
        }
        Verb::Cancel { .. } => requests::cancel_move(org),
    };
    let view = context.client.call(request).await?;
    context.print_record(COLUMNS, &json!(view))?;
    if let Some(next) = next_step(org, &view).filter(|_| context.format == Format::Table) {
        eprintln!("{next}");
    }
    Ok(())
}

async fn start(
    context: &Context,
    org: &str,
    file: &Path,
    overwrite: bool,
    is_confirmed: bool,
) -> Result<(), Failure> {
    // Checked first, so that a wrong file name doesn't stop the organization.
    let download = Download::to(file, overwrite)?;
    if context.client.call(requests::get_move(org)).await?.state == MoveState::Running {
        eprintln!(
            "This disconnects the devices of '{org}' and stops its sinks, until the move is finished or canceled."
        );
        confirm::ask(is_confirmed)?;
    }
    context.client.call(requests::begin_move(org)).await?;
    let has_stopped = wait::at_most(STOP_TIMEOUT, async || {
        Ok(context.client.call(requests::get_move(org)).await?.state != MoveState::Stopping)
    });
    if !has_stopped.await? {
        let text = "timed out waiting for the sinks to stop; check `cluster status` and run the command again, or \
                    resume the organization with `org move cancel`";
        return Err(Failure::new(Exit::Failed, text));
    }
    download.save(context, requests::get_move_snapshot(org)).await?;
    eprintln!(
        "'{org}' is stopped. Next, on the new cluster's first node: peat-gateway snapshot restore FILE --data-dir DIR"
    );
    Ok(())
}

fn next_step(org: &str, view: &MoveView) -> Option<String> {
    let receipt = view.receipt.as_deref().unwrap_or_default();
    Some(match (view.state, &view.release_code) {
        (MoveState::Stopped, _) if view.revoked_at.is_some() => format!(
            "Access was revoked during the move, so the handover needs a target with a newer snapshot. If you saved it \
             before, run `org move start {org} FILE` again."
        ),
        (MoveState::Stopping | MoveState::Stopped, _) => format!(
            "Next: restore the snapshot from `org move start` into a new cluster, where `org move status {org}` shows the receipt."
        ),
        (MoveState::Arrived, _) => format!(
            "Next, on the source: peat-gateway org move hand-over {org} --receipt {receipt}"
        ),
        (MoveState::HandedOver, Some(code)) => {
            format!("Next, on the target: peat-gateway org move accept {org} --release-code {code}")
        }
        (MoveState::HandedOver, None) => format!(
            "`org move hand-over {org} --receipt {receipt}` shows the release code again. Once the target runs the \
             organization, delete this copy with `org delete {org}`."
        ),
        _ => return None,
    })
}

//! `audit`: the tamper-evident audit log.

mod forward;
mod offline;
mod retention;
mod search;

use clap::{Args, Subcommand};
use peat_gateway_api_types::{ChainStatusView, DeviceAdmission, ReportView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use self::search::{Count, ENTRY_COLUMNS, Export, List, prepare_for_table};
use super::certificate::Node;
use super::fields::{columns, field};
use super::leading::FormationArgument;
use super::output::Column;
use super::{Connection, Context, Exit, Failure, required_org};

/// Arguments of `audit`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization; defaults to the cluster's own chain
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Search entries, newest first
    List(List),
    /// Count the entries that match a search
    Count(Count),
    /// Show one entry
    Show {
        /// Entry number within the chain
        number: u64,
    },
    /// Show or set the age at which entries are removed, once they have been forwarded
    Retention {
        /// Remove entries that are older than this, such as `400d`
        #[arg(long, value_name = "DURATION", value_parser = crate::durations::MILLISECONDS)]
        max_age: Option<u64>,
        /// Keep all entries from now on
        #[arg(long, conflicts_with = "max_age")]
        off: bool,
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Show who admitted a device, and when
    Device(FormationArgument<Node>),
    /// List rejected requests from an organization's devices, newest first; these are stored in the cluster's chain
    RejectedDevices(List),
    /// Write entries to stdout as JSON lines or CSV, oldest first
    Export(Export),
    /// Show the chain's head, the last signed entry, and the signing key
    Status,
    /// Create a signed checkpoint now
    Checkpoint,
    /// Verify the chain on the gateway, or verify exported files offline; fails if an entry is invalid
    Verify(offline::Files),
    /// Continuously forward the chain to a SIEM or to files
    #[command(subcommand)]
    Forward(forward::Verb),
}

const REPORT_COLUMNS: &[Column] = columns! { ReportView:
    ("INTACT", intact),
    ("ENTRIES", entries),
    ("HEAD", head),
    ("BROKEN AT", broken_at),
    ("ERROR", fault),
};
const STATUS_COLUMNS: &[Column] = columns! { ChainStatusView:
    ("FIRST", first),
    ("LAST", last),
    ("HEAD", head),
    ("SIGNED THROUGH", signed_through),
    ("SIGNED AT", signed_at),
    ("KEY", public_key),
};
const ADMISSION_COLUMNS: &[Column] = columns! { DeviceAdmission:
    ("DEVICE", node_id),
    ("AUTHORIZED BY", admitted_by),
    ("TIME", admitted_at),
    ("ADMITTED BY", grounds),
    ("KEY", public_key),
    ("ENTRY", entry.number),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or the chain is broken.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    if let Verb::Verify(files) = &arguments.verb
        && files.are_specified()
    {
        return files.verify(arguments.org.as_deref(), arguments.connection.format());
    }
    let context = arguments.connection.connect(&Process)?;
    let formation = match &arguments.verb {
        Verb::List(list) | Verb::RejectedDevices(list) => list.conditions.formation(),
        Verb::Count(count) => count.conditions.formation(),
        Verb::Export(export) => export.conditions.formation(),
        _ => None,
    };
    let org = context.org_of(arguments.org, formation).await?;
    let org = match arguments.verb {
        Verb::RejectedDevices(_) | Verb::Device(_) => Some(context.org(org).await?),
        _ => org,
    };
    let org = org.as_deref();
    if let Some((org, formation)) = org.zip(formation) {
        context.warn_unless_formation_exists(org, formation).await?;
    }
    let request = match arguments.verb {
        Verb::List(list) => {
            let request = org.map_or_else(requests::get_cluster_audit, requests::get_audit);
            return list.run(&context, org, request).await;
        }
        Verb::RejectedDevices(list) => {
            return list
                .run(&context, org, requests::get_refused_devices(required_org(org)?))
                .await;
        }
        Verb::Count(count) => return count.run(&context, org).await,
        Verb::Export(export) => return export.run(&context, org).await,
        Verb::Retention { max_age, off, yes } => {
            return retention::run(
                &context,
                org,
                (max_age.is_some() || off).then_some(max_age),
                yes,
            )
            .await;
        }
        Verb::Forward(verb) => return verb.run(&context, org).await,
        Verb::Device(target) => {
            let request =
                requests::get_admission(required_org(org)?, target.id(), target.operands.node);
            return context.show(request, ADMISSION_COLUMNS).await;
        }
        Verb::Status => {
            let request =
                org.map_or_else(requests::get_cluster_audit_status, requests::get_audit_status);
            return context.show(request, STATUS_COLUMNS).await;
        }
        Verb::Verify(_) => return verify(&context, org).await,
        Verb::Show { number } => match org {
            Some(org) => requests::get_audit_entry(org, number),
            None => requests::get_cluster_audit_entry(number),
        },
        Verb::Checkpoint => org.map_or_else(requests::sign_cluster_audit, requests::sign_audit),
    };
    let entry = context.client.send(request).await?.into_json();
    context.print_record(ENTRY_COLUMNS, &prepare_for_table(context.format, entry))
}

/// Has the gateway verify an organization's chain, or the cluster's.
async fn verify(context: &Context, org: Option<&str>) -> Result<(), Failure> {
    let request = org.map_or_else(requests::verify_cluster_audit, requests::verify_audit);
    let report = context.client.send(request).await?.into_json();
    context.print_record(REPORT_COLUMNS, &report)?;
    if field!(ReportView: intact).decode(&report) != Some(true) {
        let owner = org.unwrap_or("the cluster");
        return Err(Failure::new(Exit::Failed, format!("the audit chain of {owner} is broken")));
    }
    Ok(())
}

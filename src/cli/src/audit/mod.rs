//! `audit`: the tamper-evident audit log.

mod forward;
mod offline;
mod search;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;

use self::search::{Count, ENTRY_COLUMNS, Export, List, prepare_for_table};
use super::output::Column;
use super::{Call, Connection, Exit, Failure, of_formation, output, required_org};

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
    /// Show who admitted a device, and when
    Device {
        /// Node ID of the device
        node: String,
        /// Formation of the device
        #[arg(long, value_name = "APP")]
        formation: String,
    },
    /// List rejected requests from an organization's devices, newest first; these are stored in the cluster's chain
    RefusedDevices(List),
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

const REPORT_COLUMNS: &[Column] = &[
    ("INTACT", "/intact"),
    ("ENTRIES", "/entries"),
    ("HEAD", "/head"),
    ("BROKEN AT", "/broken_at"),
    ("ERROR", "/fault"),
];
const STATUS_COLUMNS: &[Column] = &[
    ("FIRST", "/first"),
    ("LAST", "/last"),
    ("HEAD", "/head"),
    ("SIGNED THROUGH", "/signed_through"),
    ("SIGNED AT", "/signed_at"),
    ("KEY", "/public_key"),
];
const ADMISSION_COLUMNS: &[Column] = &[
    ("DEVICE", "/node_id"),
    ("AUTHORIZED BY", "/admitted_by"),
    ("TIME", "/admitted_at"),
    ("ADMITTED BY", "/grounds"),
    ("KEY", "/public_key"),
    ("ENTRY", "/entry/number"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or the chain is broken.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let org = arguments.org.as_deref();
    if let Verb::Verify(files) = &arguments.verb
        && files.are_specified()
    {
        return files.verify(org, arguments.connection.format());
    }
    let session = arguments.connection.open(&Process)?;
    let get = |rest: &[&str]| of_chain(Method::GET, org, rest);
    let (call, columns) = match arguments.verb {
        Verb::List(list) => return list.run(&session, org, &[]).await,
        Verb::RefusedDevices(list) => {
            return list.run(&session, Some(required_org(org)?), &["refused-devices"]).await;
        }
        Verb::Count(count) => return count.run(&session, org).await,
        Verb::Export(export) => return export.run(&session, org).await,
        Verb::Forward(verb) => return verb.run(&session, org).await,
        Verb::Show { number } => (get(&["entries", &number.to_string()]), ENTRY_COLUMNS),
        Verb::Device { node, formation } => {
            let path =
                of_formation(required_org(org)?, &formation, &["certificates", &node, "admission"]);
            (Call::get(&path), ADMISSION_COLUMNS)
        }
        Verb::Status => (get(&["status"]), STATUS_COLUMNS),
        Verb::Checkpoint => (of_chain(Method::POST, org, &["checkpoints"]), ENTRY_COLUMNS),
        Verb::Verify(_) => (get(&["verify"]), REPORT_COLUMNS),
    };
    let answer = prepare_for_table(session.format, session.client.call(call).await?.body);
    output::write(&session.record(columns, &answer))?;
    if columns == REPORT_COLUMNS && answer["intact"] != true {
        return Err(Failure::new(
            Exit::Failed,
            format!("the audit chain of {} is broken", org.unwrap_or("the cluster")),
        ));
    }
    Ok(())
}

/// Returns a request for a path under an organization's chain, or under the cluster's.
fn of_chain(method: Method, org: Option<&str>, rest: &[&str]) -> Call {
    let owner = org.map_or_else(|| vec!["cluster"], |org| vec!["orgs", org]);
    Call::new(method, &[owner.as_slice(), &["audit"], rest].concat())
}

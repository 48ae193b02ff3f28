//! `audit`: who did what, in a chain that shows tampering.

mod forward;
mod offline;
mod search;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;

use self::search::{Count, ENTRY_COLUMNS, Export, List, for_people};
use super::output::Column;
use super::{Call, Connection, Exit, Failure, of_formation, output, required_org};

/// Arguments of `audit`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// The organisation; without it, the cluster's own chain
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Search the entries, the newest first
    List(List),
    /// Count the entries that a search finds
    Count(Count),
    /// Show one entry
    Show {
        /// The entry's number in its chain
        number: u64,
    },
    /// Say who let a device in, and when
    Device {
        /// The device's node id
        node: String,
        /// The device's formation
        #[arg(long, value_name = "APP")]
        formation: String,
    },
    /// List refused requests of an organisation's devices, the newest first; they stand in the cluster's own chain
    RefusedDevices(List),
    /// Write the entries to stdout as JSON lines or CSV, the oldest first
    Export(Export),
    /// Show the chain's head, how far the chain is signed, and the key that signs
    Status,
    /// Sign the chain now
    Checkpoint,
    /// Recompute the chain in the gateway, or exported files without a gateway; fail where an entry is wrong
    Verify(offline::Files),
    /// Copy the chain to a SIEM or into files, continuously
    #[command(subcommand)]
    Forward(forward::Verb),
}

const REPORT_COLUMNS: &[Column] = &[
    ("INTACT", "/intact"),
    ("ENTRIES", "/entries"),
    ("HEAD", "/head"),
    ("BROKEN AT", "/broken_at"),
    ("FAULT", "/fault"),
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
    ("LET IN BY", "/admitted_by"),
    ("AT", "/admitted_at"),
    ("GROUNDS", "/grounds"),
    ("KEY", "/public_key"),
    ("ENTRY", "/entry/number"),
];

/// Runs the verb.
///
/// # Errors
/// The gateway refuses a request or can't be reached; a broken chain.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let org = arguments.org.as_deref();
    if let Verb::Verify(files) = &arguments.verb
        && files.are_given()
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
    let answer = for_people(session.format, session.client.call(call).await?.body);
    output::write(&session.record(columns, &answer))?;
    if columns == REPORT_COLUMNS && answer["intact"] != true {
        return Err(Failure::new(
            Exit::Failed,
            format!("the audit chain of {} is broken", org.unwrap_or("the cluster")),
        ));
    }
    Ok(())
}

/// Returns a request on a path below an organisation's chain, or below the cluster's.
fn of_chain(method: Method, org: Option<&str>, rest: &[&str]) -> Call {
    let owner = org.map_or_else(|| vec!["cluster"], |org| vec!["orgs", org]);
    Call::new(method, &[owner.as_slice(), &["audit"], rest].concat())
}

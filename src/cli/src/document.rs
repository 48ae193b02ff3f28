//! `document`: the documents in a formation's mesh.

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use serde_json::Value;

use super::newest::{newest, newest_exact};
use super::output::{Column, Format};
use super::{Call, Connection, Failure, of_formation, output};

/// Arguments of `document`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List a formation's documents
    List {
        #[command(flatten)]
        selection: Selection,
        /// Sort by most recent change instead of by key
        #[arg(long = "newest")]
        newest_first: bool,
        /// Maximum number of documents to list [default: all]
        #[arg(short = 'n', long)]
        lines: Option<usize>,
    },
    /// Show the number and size of documents per collection
    Count(Selection),
    /// Show a document's content; for a diverged document, also each version and the devices that hold it
    Get(Version),
    /// List a document's fields with their type, last change and its source, previous value and concurrent values
    Fields(Version),
    /// List a document's changes, newest first
    Changes {
        /// Formation ID
        app: String,
        /// Document key
        document: String,
        /// Maximum number of changes to list
        #[arg(short = 'n', long, default_value_t = 50)]
        lines: usize,
    },
}

#[derive(Args, Debug)]
struct Selection {
    /// Formation ID
    app: String,
    /// Only this collection
    #[arg(long, value_name = "NAME")]
    collection: Option<String>,
    /// Only keys with this prefix; with --collection, only IDs with this prefix
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Only diverged documents, of which devices hold conflicting versions
    #[arg(long)]
    diverged: bool,
}

#[derive(Args, Debug)]
struct Version {
    /// Formation ID
    app: String,
    /// Document key, such as `units:alpha-1`
    document: String,
    /// Show the content as stored in the mesh, even if it is JSON text in a single field
    #[arg(long)]
    stored: bool,
    /// Show the document as of these comma-separated change hashes
    #[arg(long, value_name = "HASHES")]
    heads: Option<String>,
}

const COLUMNS: &[Column] = &[
    ("DOCUMENT", "/doc_id"),
    ("CHANGED", "/last_modified"),
    ("DELETED", "/deleted"),
    ("BYTES", "/bytes"),
    ("DIVERGED", "/diverged"),
];
const COUNT_COLUMNS: &[Column] = &[
    ("COLLECTION", "/collection"),
    ("DOCUMENTS", "/documents"),
    ("DELETED", "/deleted"),
    ("BYTES", "/bytes"),
    ("DIVERGED", "/diverged"),
];
const FIELD_COLUMNS: &[Column] = &[
    ("FIELD", "/path"),
    ("TYPE", "/type"),
    ("VALUE", "/value"),
    ("PREVIOUS", "/before"),
    ("CONCURRENT", "/concurrent/0/value"),
    ("CHANGED", "/change/observed_at"),
    ("FROM", "/change/received_from"),
];
const CHANGE_COLUMNS: &[Column] = &[
    ("NUMBER", "/number"),
    ("TIME", "/observed_at"),
    ("FROM", "/received_from"),
    ("HASH", "/hash"),
    ("PATCHES", "/patches"),
];

/// Runs the subcommand. `get` prints JSON regardless of the output format.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let (client, org) = (&session.client, super::required_org(arguments.org.as_deref())?);
    let list_in = |answer: Value, list: &str, columns: &[Column]| match (
        session.format,
        answer[list].as_array(),
    ) {
        (Format::Table, Some(rows)) => session.rows(columns, rows),
        _ => output::json(&answer),
    };
    let text = match arguments.verb {
        Verb::List { selection, newest_first, lines } => {
            let call = selection
                .call(org, "documents")
                .query_if("order", newest_first.then_some("newest"));
            session
                .rows(COLUMNS, &newest(client, call, "cursor", lines.unwrap_or(usize::MAX)).await?)
        }
        Verb::Count(selection) => list_in(
            client.call(selection.call(org, "collections")).await?.body,
            "collections",
            COUNT_COLUMNS,
        ),
        Verb::Get(version) => format!("{:#}\n", client.call(version.call(org)).await?.exact()),
        Verb::Fields(version) => {
            let answer = client.call(version.call(org).query("fields", true)).await?;
            if answer.body["fields_cut"] == true {
                eprintln!("the field list is truncated; `document get` shows the full content");
            }
            match session.format {
                Format::Table => list_in(answer.body, "fields", FIELD_COLUMNS),
                Format::Json => format!("{:#}\n", answer.exact()),
            }
        }
        Verb::Changes { app, document, lines } => {
            let call = Call::get(&of_formation(org, &app, &["documents", &document, "changes"]));
            match session.format {
                Format::Table => {
                    session.rows(CHANGE_COLUMNS, &newest(client, call, "before", lines).await?)
                }
                Format::Json => {
                    format!("{:#}\n", newest_exact(client, call, "before", lines).await?)
                }
            }
        }
    };
    Ok(output::write(&text)?)
}

impl Selection {
    fn call(self, org: &str, list: &str) -> Call {
        Call::get(&of_formation(org, &self.app, &[list]))
            .query_if("collection", self.collection)
            .query_if("prefix", self.prefix)
            .query_if("diverged", self.diverged.then_some("true"))
    }
}

impl Version {
    fn call(self, org: &str) -> Call {
        Call::get(&of_formation(org, &self.app, &["documents", &self.document]))
            .query_if("form", self.stored.then_some("stored"))
            .query_if("heads", self.heads)
    }
}

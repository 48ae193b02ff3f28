//! `document`: the documents in a formation's mesh.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::{
    AsOfQuery, DocumentChangesQuery, DocumentDecodingQuery, DocumentFilterQuery, DocumentForm,
    DocumentOrder, DocumentOrderQuery, DocumentQuery, ErasureQuery, KeyCountQuery, PageQuery,
};
use peat_gateway_api_types::{
    CollectionCount, DocumentChange, DocumentCounts, DocumentField, DocumentStatus, DocumentView,
    Resolution, SummaryView,
};
use peat_gateway_client::{Request, requests};
use peat_gateway_config::Process;
use serde_json::{Value, json};

use super::fields::{columns, field};
use super::leading::FormationArgument;
use super::newest::{PAGE_ITEMS_MAX, Pages, note_cut_short};
use super::output::{Column, Format};
use super::wait;
use super::{
    Connection, Context, Exit, Failure, amount, confirm, document_erasure, document_query, output,
};

/// Arguments of `document`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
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
    /// Find documents by their content, now or in the past, and export them
    Query(Box<document_query::Query>),
    /// Show the number and size of documents per collection
    Count(Selection),
    /// Show a document's content; for a diverged document, also each version and the devices that hold it
    Get(Version),
    /// List a document's fields with their type, last change and its source, previous value and concurrent values
    Fields(Version),
    /// List a document's versions, newest first, with the fields that each has changed
    History {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        options: document_query::VersionOptions,
        /// List the Automerge changes of the stored history instead, with their hashes and patches
        #[arg(long, conflicts_with_all = ["from", "until", "fields", "format"])]
        changes: bool,
    },
    /// Show why a document is deleted, and whether an erasure or a resolution is in progress
    Status(Target),
    /// End a document's divergence in favor of one version
    Resolve {
        #[command(flatten)]
        target: Target,
        /// Comma-separated heads of the version to keep, as `document get` lists them [default: the current version]
        #[arg(long, value_name = "HASHES", value_delimiter = ',')]
        heads: Option<Vec<String>>,
        /// Publish the newest version that is withheld since the document's erasure, and accept its successors
        #[arg(long, conflicts_with = "heads")]
        withheld: bool,
    },
    /// Remove a document's content from every node, and send a deletion to the sinks
    Erase {
        #[command(flatten)]
        target: Target,
        /// Accept a key of which the gateway has no trace, so that a copy on a device is never published
        #[arg(long)]
        unknown: bool,
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Args, Debug)]
struct Selection {
    #[command(flatten)]
    app: FormationArgument,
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

type Target = FormationArgument<Key>;

#[derive(Args, Debug)]
struct Key {
    /// Document key, such as `units:alpha-1`
    document: String,
}

impl Target {
    /// Returns the formation and the key.
    fn ids(self) -> (String, String) {
        (self.id(), self.operands.document)
    }
}

#[derive(Args, Debug)]
struct Version {
    #[command(flatten)]
    target: Target,
    /// Show the content as stored in the mesh, even if it is JSON text in a single field
    #[arg(long)]
    stored: bool,
    /// Show the document as of these comma-separated change hashes
    #[arg(long, value_name = "HASHES")]
    heads: Option<String>,
    /// Show the document as of this time, such as '2026-03-01 14:30 UTC', or this long ago, such as 24h
    #[arg(long, value_name = "TIME", value_parser = amount::past, conflicts_with_all = ["heads", "stored"])]
    at: Option<u64>,
    #[command(flatten)]
    clock: crate::device_time::ClockOption,
    /// Show an attachment record, or the payload of a message of peat-node's NATS bridge, as JSON
    #[arg(long)]
    decode: bool,
    /// Decrypt an `ENC:v1:` value with the formation's application key
    #[arg(long)]
    decrypt: bool,
}

const COLUMNS: &[Column] = columns! { SummaryView:
    ("DOCUMENT", doc_id),
    ("CHANGED", last_modified),
    ("DELETED", deleted),
    ("BYTES", bytes),
    ("DIVERGED", diverged),
};
const COUNT_COLUMNS: &[Column] = columns! { CollectionCount:
    ("COLLECTION", collection),
    ("DOCUMENTS", (count).documents),
    ("DELETED", (count).deleted),
    ("BYTES", (count).bytes),
    ("DIVERGED", (count).diverged),
};
const FIELD_COLUMNS: &[Column] = columns! { DocumentField:
    ("FIELD", path),
    ("TYPE", (current).kind as "type"),
    ("VALUE", (current).value),
    ("PREVIOUS", before),
    ("CONCURRENT", concurrent[0].value),
    ("CHANGED", (current).change?.observed_at),
    ("FROM", (current).change?.received_from),
};
const STATUS_COLUMNS: &[Column] = columns! { DocumentStatus:
    ("DELETED", deleted),
    ("REASON", reason),
    ("DIVERGED", diverged),
    ("ERASING", erasing),
    ("RESOLVING", resolving),
    ("ERASED", erased_at),
};
/// How long `erase` and `resolve` wait for the leader.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const ERASURE_NOTE: &str = "The bytes leave each node's disk later, when its Raft log is purged and its files are compacted; see \
                            docs/operations/document-lifecycle.md. Devices and earlier backups keep their copies.";
const CHANGE_COLUMNS: &[Column] = columns! { DocumentChange:
    ("NUMBER", number),
    ("TIME", (origin).observed_at),
    ("FROM", (origin).received_from),
    ("HASH", (origin).hash),
    ("PATCHES", patches),
};

/// Runs the subcommand. `get` prints JSON regardless of the output format.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let client = &context.client;
    let org = &*context.org(arguments.org).await?;
    let text = match arguments.verb {
        Verb::List { selection, newest_first, lines } => {
            let lines = lines.unwrap_or(usize::MAX);
            // A document that changes between two pages would move to a page that was already read.
            let sorts_here = newest_first && lines > PAGE_ITEMS_MAX;
            let list = requests::list_documents(org, selection.app.id())
                .query(&selection.query())
                .query(&DocumentOrderQuery {
                    order: (newest_first && !sorts_here).then_some(DocumentOrder::Newest),
                });
            let wanted = if sorts_here { usize::MAX } else { lines };
            let mut rows = fetch_summaries(&context, list, wanted).await?.into_rows();
            if sorts_here {
                rows.sort_by_cached_key(|row| field!(SummaryView: last_modified).decode(row));
                rows.reverse();
                if rows.len() > lines {
                    note_cut_short(lines);
                    rows.truncate(lines);
                }
            }
            if !newest_first {
                rows = context.by_name(COLUMNS, &rows);
            }
            context.rows(COLUMNS, &rows)
        }
        Verb::Query(query) => return query.run(&context, org).await,
        Verb::History { target, options, changes: false } => {
            let (app, document) = target.ids();
            return options
                .history(&context, document_query::DocumentRef { org, app: &app, key: &document })
                .await;
        }
        Verb::Count(selection) => {
            let request =
                requests::count_documents(org, selection.app.id()).query(&selection.query());
            let response = client.send(request).await?;
            let DocumentCounts { total, collections } = response.decode()?;
            if collections.iter().map(|one| one.count.documents).sum::<u64>() < total.documents {
                let count = collections.len();
                eprintln!(
                    "note: only the first {count} collections are listed; select others with --prefix"
                );
            }
            let counts = response.into_json();
            match (context.format, field!(DocumentCounts: collections).json(&counts).as_array()) {
                (Format::Table, Some(rows)) => {
                    context.rows(COUNT_COLUMNS, &context.by_name(COUNT_COLUMNS, rows))
                }
                _ => output::json(&counts),
            }
        }
        Verb::Status(target) => {
            let (app, document) = target.ids();
            let status = client.send(requests::get_document_status(org, app, document)).await?;
            return print_status(&context, status.json());
        }
        Verb::Resolve { target, heads, withheld } => {
            let (app, document) = target.ids();
            let mut body = Resolution::default();
            body.heads = heads;
            if withheld {
                let mut status =
                    client.call(requests::get_document_status(org, &app, &document)).await?;
                let missing = || {
                    Failure::new(Exit::Rejected, format!("no version of {document} is withheld"))
                };
                body.heads = Some(status.withheld.pop().ok_or_else(missing)?);
            }
            let status =
                client.call(requests::resolve_document(org, &app, &document, &body)).await?;
            let request = requests::get_document_status(org, &app, &document);
            let mut watched = WatchedStatus { context: &context, request, status };
            watched.wait_for_leader().await?;
            context.record(STATUS_COLUMNS, &json!(watched.status))
        }
        Verb::Erase { target, unknown, yes } => {
            let (app, document) = target.ids();
            eprintln!(
                "This permanently removes the content and the history of {document}, and sends its deletion to the sinks."
            );
            confirm::ask(yes)?;
            let mut query = ErasureQuery::default();
            query.unknown = unknown.then_some(true);
            let status =
                client.call(requests::erase_document(org, &app, &document).query(&query)).await?;
            let request = requests::get_document_status(org, &app, &document);
            let mut watched = WatchedStatus { context: &context, request, status };
            watched.wait_for_leader().await?;
            watched
                .wait_while(document_erasure::WAIT_TIMEOUT, document_erasure::has_pending_sink)
                .await?;
            let status = watched.status;
            print_status(&context, &json!(status))?;
            if let Some(warning) = document_erasure::warning(&status) {
                eprintln!("warning: {warning}");
            }
            eprintln!("{ERASURE_NOTE}");
            return Ok(());
        }
        Verb::Get(version) => {
            let clock = version.at.map(|_| version.clock);
            let response = client.send(version.request(org, false)?).await?;
            if let Some(clock) = clock {
                clock.note(&field!(DocumentView: device_time).decode(response.json()));
            }
            format!("{:#}\n", response.exact())
        }
        Verb::Fields(version) => {
            let response = client.send(version.request(org, true)?).await?;
            let document = response.json();
            if field!(DocumentView: fields_cut).decode(document).flatten() == Some(true) {
                eprintln!("the field list is truncated; `document get` shows the full content");
            }
            match (context.format, field!(DocumentView: fields).json(document).as_array()) {
                (Format::Table, Some(rows)) => context.rows(FIELD_COLUMNS, rows),
                (Format::Table, None) => output::json(document),
                (Format::Json, _) => format!("{:#}\n", response.exact()),
            }
        }
        Verb::History { target, options: document_query::VersionOptions { lines, .. }, .. } => {
            let (app, document) = target.ids();
            let list = requests::list_document_changes(org, app, document);
            let page = |limit, before| list.clone().query(&DocumentChangesQuery { before, limit });
            let pages =
                Pages::fetch(client, lines, field!(DocumentChangesQuery: before), page).await?;
            let oldest = pages.end().and_then(|one| field!(DocumentChange: number).decode(one));
            if let Some(number @ 2..) = oldest {
                eprintln!(
                    "the history is kept from change {number}; the organization's history retention has removed \
                     earlier changes"
                );
            }
            match context.format {
                Format::Table => context.rows(CHANGE_COLUMNS, &pages.into_rows()),
                Format::Json => format!("{:#}\n", pages.exact()),
            }
        }
    };
    Ok(output::write(&text)?)
}

/// Fetches the first documents of a listing. A table has no key counts, which saves the gateway from decoding them.
async fn fetch_summaries(
    context: &Context,
    list: Request<Vec<SummaryView>>,
    lines: usize,
) -> Result<Pages<SummaryView>, peat_gateway_client::Error> {
    let fetch = async |list: Request<Vec<SummaryView>>| {
        let page = |limit, cursor| list.clone().query(&PageQuery { limit, cursor });
        Pages::fetch(&context.client, lines, field!(PageQuery: cursor), page).await
    };
    if context.format == Format::Table {
        let mut query = KeyCountQuery::default();
        query.key_count = Some(false);
        match fetch(list.clone().query(&query)).await {
            // An older gateway doesn't know the parameter.
            Err(error) if error.code() == Some("invalid_query") => {}
            fetched => return fetched,
        }
    }
    fetch(list).await
}

fn print_status(context: &Context, status: &Value) -> Result<(), Failure> {
    output::write(&context.record(STATUS_COLUMNS, status))?;
    document_erasure::print_sinks(context, status)
}

/// The status of a document, which a command refreshes while it waits.
struct WatchedStatus<'a> {
    context: &'a Context,
    request: Request<DocumentStatus>,
    status: DocumentStatus,
}

impl WatchedStatus<'_> {
    /// Refreshes the status while it `is_pending`. Returns `false` if it still is after `limit`.
    async fn wait_while(
        &mut self,
        limit: Duration,
        is_pending: fn(&DocumentStatus) -> bool,
    ) -> Result<bool, Failure> {
        wait::at_most(limit, async || {
            if is_pending(&self.status) {
                self.status = self.context.client.call(self.request.clone()).await?;
            }
            Ok(!is_pending(&self.status))
        })
        .await
    }

    /// Waits until the leader has carried out a request, and reports it if that takes longer.
    async fn wait_for_leader(&mut self) -> Result<(), Failure> {
        if self.wait_while(WAIT_TIMEOUT, |status| status.erasing || status.resolving).await? {
            return Ok(());
        }
        let cause = if self.status.erasing {
            "the journal is large or full, or the formation isn't being observed"
        } else {
            "the chosen version has to come from a device that holds it"
        };
        eprintln!("still pending: {cause}; `document status` shows when it has finished");
        Ok(())
    }
}

impl Selection {
    fn query(self) -> DocumentFilterQuery {
        let Self { collection, prefix, diverged, .. } = self;
        DocumentFilterQuery { collection, prefix, diverged: diverged.then_some(true) }
    }
}

impl Version {
    fn request(self, org: &str, with_fields: bool) -> Result<Request<DocumentView>, Failure> {
        let (app, document) = self.target.ids();
        let mut decoding = DocumentDecodingQuery::default();
        decoding.decode = self.decode.then_some(true);
        decoding.decrypt = self.decrypt.then_some(true);
        Ok(requests::get_document(org, app, document)
            .query(&decoding)
            .query(&AsOfQuery::new(self.at, self.clock.clock))
            .query(&DocumentQuery {
                form: self.stored.then_some(DocumentForm::Stored),
                heads: self.heads,
                fields: with_fields.then_some(true),
            }))
    }
}

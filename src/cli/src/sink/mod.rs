//! `sink`: manages the sinks that an organization's changes are delivered to.

pub(super) mod coverage;
mod dead_letters;
mod defaults;
mod delivery;
pub(super) mod destination;
mod options;
pub(super) mod redaction;
mod settings;
pub(super) mod update;
mod verify;

use clap::builder::TypedValueParser;
use clap::{Args, Subcommand};
use peat_gateway_api_types::{CredentialNames, SeekBody, SeekPosition, SinkSpec, SinkView, Start};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use peat_gateway_config::duration::seconds_within;
use serde_json::Value;

use super::confirm::{Confirm, Warnings};
use super::dry_run::{self, DryRun};
use super::fields::{columns, field, items};
use super::input::one_of;
use super::leading::{self, FormationFilter};
use super::output::{Column, Format, table_cell};
use super::{Connection, Context, Failure, amount, durations};
use destination::Destination;

/// Follows the examples in the help text.
const NOTES: &str = "\
With --payload state (recommended), each event has the whole document instead of what changed.

See docs/operations/sinks.md for a receiver that verifies signatures, and for how events are acknowledged.";

/// Arguments of `sink`.
#[derive(Args, Debug)]
#[command(after_help = NOTES)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Args, Debug)]
struct Target {
    /// Sink ID or name
    sink: String,
    /// Fail unless the current revision matches
    #[arg(long, value_name = "REVISION")]
    if_match: Option<u64>,
}

/// The position from which a sink resumes delivery.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct Position {
    /// Seek to the oldest event in the journal, the next new event, or a snapshot of every document
    #[arg(long, value_parser = named_position())]
    to: Option<SeekPosition>,
    /// Seek to the event with this sequence number
    #[arg(long)]
    sequence: Option<u64>,
    /// Seek to the first event at or after this time, such as 2026-03-01T14:30:00Z
    #[arg(long, value_parser = amount::timestamp)]
    time: Option<u64>,
}

fn named_position() -> impl TypedValueParser<Value = SeekPosition> {
    one_of([
        ("beginning", SeekPosition::Beginning),
        ("end", SeekPosition::End),
        ("snapshot", SeekPosition::Snapshot),
    ])
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a sink
    Create {
        #[command(flatten)]
        destination: Box<Destination>,
        /// Start with a snapshot of every document, then deliver new changes (the default)
        #[arg(long, group = "start")]
        from_snapshot: bool,
        /// Deliver only new changes
        #[arg(long, group = "start")]
        from_now: bool,
        /// Start from the oldest change in the journal
        #[arg(long, group = "start")]
        from_earliest: bool,
        /// Send a test event first, and create the sink only if it is delivered
        #[arg(long)]
        test: bool,
        #[command(flatten)]
        warnings: Warnings,
    },
    /// List the organization's sinks
    #[command(mut_arg(
        leading::FIRST,
        leading::help("Only the sinks that receive this formation's events")
    ))]
    List(FormationFilter),
    /// Show a sink's settings
    Get {
        /// Sink ID or name
        sink: String,
    },
    /// Update a sink; omitted settings are left unchanged
    Update(Box<update::Update>),
    /// Pause delivery; the cursor is preserved
    Pause(Target),
    /// Resume delivery from the cursor
    Resume(Target),
    /// Show which credentials a sink has and when they were set, but not their values
    Credentials {
        /// Sink ID or name
        sink: String,
    },
    /// Delete a sink with its credentials and cursor
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Show or set which encoded or encrypted content a sink receives as JSON
    Decode(crate::decoding::Decode),
    /// Show a sink's delivery position
    Cursor {
        /// Sink ID or name
        sink: String,
    },
    /// Show a sink's state, when it changed and why; without a sink, covers all sinks
    Status {
        /// Sink ID or name
        sink: Option<String>,
        /// Only the sinks that receive this formation's events
        #[arg(long, conflicts_with = "sink")]
        formation: Option<String>,
    },
    /// List a sink's last 100 delivery attempts and their responses
    Attempts {
        /// Sink ID or name
        sink: String,
    },
    /// Send a test event to a sink and show the response
    Test {
        /// Sink ID or name
        sink: String,
    },
    /// Compare a sink's destination with the gateway, document by document; fails if they differ
    Verify {
        /// Sink ID or name
        sink: String,
        /// Deliver the documents that differ again, and delete those that the gateway doesn't have
        #[arg(long)]
        repair: bool,
    },
    /// Show whether a sink has a document's latest change and, if not, why
    Explain {
        /// Sink ID or name
        sink: String,
        /// Document key, such as units:7
        document: String,
        /// Only the document in this formation
        #[arg(long)]
        formation: Option<String>,
        /// Wait this long, such as 1m, for the document to be delivered; exit with status 1 if it isn't
        #[arg(long, value_name = "TIME", value_parser = seconds_within(0..=crate::wait::SECS_MAX))]
        wait: Option<u64>,
    },
    /// Send a sink the current content of the documents that it lacks
    Backfill(coverage::Backfill),
    /// Start the repair that a sink with --confirm-repairs waits for
    Repair {
        /// Sink ID or name
        sink: String,
        /// Continue without the repair, and leave the destination as it is
        #[arg(long)]
        decline: bool,
    },
    /// Move a sink's cursor to replay or skip events
    Seek {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        position: Position,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Inspect, redrive and discard dead letters (events that a sink rejected)
    #[command(subcommand)]
    DeadLetters(dead_letters::Verb),
}

impl Verb {
    /// Returns the ID or name of the sink that the subcommand applies to.
    fn sink(&mut self) -> Option<&mut String> {
        match self {
            Self::Create { .. } | Self::List(_) => None,
            Self::Status { sink, .. } => sink.as_mut(),
            Self::Get { sink }
            | Self::Credentials { sink }
            | Self::Cursor { sink }
            | Self::Attempts { sink }
            | Self::Test { sink }
            | Self::Explain { sink, .. }
            | Self::Repair { sink, .. }
            | Self::Verify { sink, .. } => Some(sink),
            Self::Backfill(backfill) => Some(&mut backfill.sink),
            Self::Update(update) => Some(&mut update.target.sink),
            Self::Pause(target)
            | Self::Resume(target)
            | Self::Delete { target, .. }
            | Self::Seek { target, .. } => Some(&mut target.sink),
            Self::Decode(decode) => Some(&mut decode.sink),
            Self::DeadLetters(verb) => Some(verb.sink()),
        }
    }
}

const COLUMNS: &[Column] = columns! { SinkView:
    ("SINK", sink_id),
    ("NAME", name),
    ("DESTINATION", sink_type),
    ("ENABLED", enabled),
    ("FILTER", filter),
    ("CREATED", created_at),
    ("REVISION", revision),
    ("PAYLOAD", payload),
};

/// Additional fields shown for a single sink.
const DETAIL_COLUMNS: &[Column] = columns! { SinkView:
    ("ORDER", order),
    ("ATTEMPTS MAX", attempts_max),
    ("UNWRAP VALUE", unwrap_value),
    ("DEVICE TIME", device_time),
    ("DROPPED FIELDS", redact?.drop),
    ("HASHED FIELDS", redact?.hash),
};

const CREDENTIAL_COLUMNS: &[Column] = columns! { CredentialNames:
    ("FIELDS", fields),
    ("SET AT", set_at),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = &*context.org(arguments.org).await?;
    let mut verb = arguments.verb;
    if let Some(sink) = verb.sink() {
        *sink = context.sink_id(org, sink).await?;
    }
    let request = match verb {
        Verb::DeadLetters(verb) => return dead_letters::run(&context, org, verb).await,
        Verb::List(FormationFilter(formation)) => {
            return context.print_rows(COLUMNS, &list(&context, org, formation).await?);
        }
        Verb::Credentials { sink } => {
            return context
                .show(requests::get_credential_names(org, sink), CREDENTIAL_COLUMNS)
                .await;
        }
        Verb::Decode(decode) => return crate::decoding::sink(&context, org, &decode).await,
        Verb::Cursor { sink } => return delivery::cursor(&context, org, &sink).await,
        Verb::Status { sink: Some(sink), .. } => {
            return delivery::status(&context, org, &sink).await;
        }
        Verb::Status { sink: None, formation } => {
            return delivery::overview(&context, org, &list(&context, org, formation).await?).await;
        }
        Verb::Attempts { sink } => return delivery::attempts(&context, org, &sink).await,
        Verb::Test { sink } => return delivery::test(&context, org, &sink).await,
        Verb::Verify { sink, repair } => return verify::run(&context, org, &sink, repair).await,
        Verb::Explain { sink, document, formation, wait } => {
            return coverage::explain(&context, org, &sink, formation, &document, wait).await;
        }
        Verb::Backfill(backfill) => return coverage::backfill(&context, org, backfill).await,
        Verb::Repair { sink, decline } => {
            return coverage::repair(&context, org, &sink, decline).await;
        }
        Verb::Seek { target, position, dry_run, confirm } => {
            let to = (position.to)
                .or_else(|| position.sequence.map(SeekPosition::Sequence))
                .or_else(|| position.time.map(SeekPosition::TimeMs))
                .expect("clap requires one position");
            let request =
                requests::seek_sink(org, target.sink, &SeekBody { to }).if_match(target.if_match);
            if dry_run.is_set() {
                return dry_run::print(&context, request).await;
            }
            dry_run::confirm_effects(&context, request.clone(), &confirm).await?;
            request
        }
        Verb::Delete { target, dry_run, confirm } => {
            let request = requests::delete_sink(org, target.sink).if_match(target.if_match);
            return dry_run.delete(&context, request, &confirm).await.map(drop);
        }
        Verb::Create { destination, from_snapshot, from_now, from_earliest, test, warnings } => {
            let starts = [
                (from_snapshot, Start::Snapshot),
                (from_now, Start::Now),
                (from_earliest, Start::Earliest),
            ];
            let mut spec = destination.spec(None, &Process)?;
            spec.start = starts.into_iter().find(|(is_given, _)| *is_given).map(|(_, start)| start);
            if test {
                delivery::test_new(&context, org, &spec).await?;
            }
            let request = |spec: &SinkSpec| requests::create_sink(org, spec);
            let created = redaction::send_confirmed(&context, spec, warnings, request).await?;
            if let Some(count) = field!(SinkView: initial_documents).decode(&created).flatten() {
                eprintln!(
                    "note: the sink starts with the current documents ({count}); for new changes only, use --from-now"
                );
            }
            return print(&context, created);
        }
        Verb::Get { sink } => {
            print(
                &context,
                context.client.send(requests::get_sink(org, &sink)).await?.into_json(),
            )?;
            return crate::declarative::show::sink_settings(&context, org, &sink).await;
        }
        Verb::Update(update) => return update::run(&context, org, *update).await,
        Verb::Pause(target) => requests::pause_sink(org, target.sink).if_match(target.if_match),
        Verb::Resume(target) => requests::resume_sink(org, target.sink).if_match(target.if_match),
    };
    print(&context, context.client.send(request).await?.into_json())
}

/// Returns a sink's name and destination, such as `sink-7f3k2q (file events)`.
pub(crate) fn describe(sink: &Value) -> String {
    let mut sink = sink.clone();
    defaults::fill_in_name(&mut sink);
    defaults::name_bucket(&mut sink);
    let destination = table_cell(&sink, field!(SinkView: sink_type).pointer());
    format!("{} ({destination})", field!(SinkView: name).text(&sink))
}

/// Prints one sink with all of its settings.
fn print(context: &Context, mut sink: Value) -> Result<(), Failure> {
    let mut columns = [COLUMNS, DETAIL_COLUMNS].concat();
    if context.format == Format::Table {
        defaults::fill_in(&mut sink);
        columns.push(("SETTINGS", "/settings"));
        columns.extend(sink.get("options").map(|_| ("OPTIONS", "/options")));
        if let Some(ms) = sink.pointer("/options/file/retention_ms").and_then(Value::as_u64) {
            sink["retention"] = durations::spell_out(ms).into();
            columns.push(("RETENTION", "/retention"));
        }
    }
    let secret = field!(SinkView: signing_secret);
    if !secret.json(&sink).is_null() {
        // The gateway returns a generated signing secret only in this response.
        columns.push(("SIGNING SECRET", secret.pointer()));
    }
    context.print_record(&columns, &sink)
}

/// Returns the organization's sinks, or only those that receive a formation's events.
async fn list(
    context: &Context,
    org: &str,
    formation: Option<String>,
) -> Result<Vec<Value>, Failure> {
    let mut sinks = items(context.client.list(requests::list_sinks(org)).await?.json()).to_vec();
    if let Some(formation) = formation {
        context.check_formation(org, &formation).await?;
        sinks.retain(|sink| {
            let only = field!(SinkView: filter.app_ids).decode(sink).unwrap_or_default();
            only.is_empty() || only.contains(&formation)
        });
    }
    if context.format == Format::Table {
        sinks.iter_mut().for_each(defaults::fill_in_name);
        sinks.iter_mut().for_each(defaults::name_bucket);
    }
    Ok(context.by_name(COLUMNS, &sinks))
}

//! `sink`: manages the sinks that an organization's changes are delivered to.

mod dead_letters;
mod delivery;
pub(super) mod destination;
mod settings;
mod verify;

use clap::builder::TypedValueParser;
use clap::{Args, Subcommand};
use peat_gateway_api_types::{CredentialNames, SeekBody, SeekPosition, SinkBody, SinkView, Start};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::fields::{columns, field};
use super::input::one_of;
use super::output::Column;
use super::overview::DryRun;
use super::{Connection, Failure, amount};
use destination::Destination;

/// Getting-started examples for the help text.
const FIRST_STEPS: &str = "\
Set up a webhook:
  peat-gateway org create acme
  peat-gateway formation create field --org acme
  peat-gateway sink create --org acme --webhook https://example.org/in   shows the signing secret, once
  peat-gateway sink test SINK --org acme                                 sends a test event, shows the response
  peat-gateway sink status SINK --org acme                               shows the state and its reason
  peat-gateway sink dead-letters list SINK --org acme                    lists rejected events

Other sinks:
  peat-gateway sink create --org acme --kafka changes --brokers kafka:9092 --payload state
  peat-gateway sink create --org acme --redis redis://cache:6379 --stream changes --payload state
  peat-gateway sink create --org acme --postgres postgres://peat@db/field --from-snapshot
  peat-gateway sink verify SINK --org acme --repair

With --payload state (recommended), each event has the whole document instead of what changed.

See docs/operations/sinks.md for a receiver that verifies signatures, and for how events are acknowledged.";

/// Arguments of `sink`.
#[derive(Args, Debug)]
#[command(after_help = FIRST_STEPS)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Args, Debug)]
struct Target {
    /// Sink ID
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
        /// Start from the oldest change in the journal instead of the next new one
        #[arg(long)]
        from_earliest: bool,
        /// Start with a snapshot of every document, then deliver new changes
        #[arg(long, conflicts_with = "from_earliest")]
        from_snapshot: bool,
        /// Send a test event first, and create the sink only if it is delivered
        #[arg(long)]
        test: bool,
    },
    /// List the organization's sinks
    List,
    /// Show a sink's settings
    Get {
        /// Sink ID
        sink: String,
    },
    /// Update a sink; omitted settings are left unchanged
    Update {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        destination: Box<Destination>,
    },
    /// Pause delivery; the cursor is preserved
    Pause(Target),
    /// Resume delivery from the cursor
    Resume(Target),
    /// Show which credentials a sink has and when they were set, but not their values
    Credentials {
        /// Sink ID
        sink: String,
    },
    /// Delete a sink with its credentials and cursor
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Show a sink's delivery position
    Cursor {
        /// Sink ID
        sink: String,
    },
    /// Show a sink's state, when it changed and why; without an ID, covers all sinks
    Status {
        /// Sink ID
        sink: Option<String>,
    },
    /// List a sink's last 100 delivery attempts and their responses
    Attempts {
        /// Sink ID
        sink: String,
    },
    /// Send a test event to a sink and show the response
    Test {
        /// Sink ID
        sink: String,
    },
    /// Compare a sink's destination with the gateway, document by document; fails if they differ
    Verify {
        /// Sink ID
        sink: String,
        /// Deliver the documents that differ again, and delete those that the gateway doesn't have
        #[arg(long)]
        repair: bool,
    },
    /// Move a sink's cursor to replay or skip events
    Seek {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        position: Position,
    },
    /// Inspect, redrive and discard dead letters (events that a sink rejected)
    #[command(subcommand, alias = "letters")]
    DeadLetters(dead_letters::Verb),
}

const COLUMNS: &[Column] = columns! { SinkView:
    ("SINK", sink_id),
    ("DESTINATION", sink_type),
    ("ENABLED", enabled),
    ("FILTER", filter),
    ("CREATED", created_at),
    ("REVISION", revision),
    ("NAME", name),
    ("PAYLOAD", payload),
};

/// Additional fields shown for a single sink.
const DETAIL_COLUMNS: &[Column] = columns! { SinkView:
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
    let org = super::required_org(arguments.org.as_deref())?;
    let request = match arguments.verb {
        Verb::DeadLetters(verb) => return dead_letters::run(&context, org, verb).await,
        Verb::List => return context.list(requests::list_sinks(org), COLUMNS).await,
        Verb::Credentials { sink } => {
            return context
                .show(requests::get_credential_names(org, sink), CREDENTIAL_COLUMNS)
                .await;
        }
        Verb::Cursor { sink } => return delivery::cursor(&context, org, &sink).await,
        Verb::Status { sink } => return delivery::status(&context, org, sink.as_deref()).await,
        Verb::Attempts { sink } => return delivery::attempts(&context, org, &sink).await,
        Verb::Test { sink } => return delivery::test(&context, org, &sink).await,
        Verb::Verify { sink, repair } => return verify::run(&context, org, &sink, repair).await,
        Verb::Seek { target, position } => {
            let to = (position.to)
                .or_else(|| position.sequence.map(SeekPosition::Sequence))
                .or_else(|| position.time.map(SeekPosition::TimeMs))
                .expect("clap requires one position");
            requests::seek_sink(org, target.sink, &SeekBody { to }).if_match(target.if_match)
        }
        Verb::Delete { target, dry_run } => {
            let request = requests::delete_sink(org, target.sink).if_match(target.if_match);
            return dry_run.delete(&context, request).await;
        }
        Verb::Create { destination, from_earliest, from_snapshot, test } => {
            let start = match (from_snapshot, from_earliest) {
                (true, _) => Start::Snapshot,
                (_, true) => Start::Earliest,
                _ => Start::Now,
            };
            let body = SinkBody { start, ..destination.body(&Process)? };
            if test {
                delivery::test_new(&context, org, &body).await?;
            }
            requests::create_sink(org, &body)
        }
        Verb::Get { sink } => requests::get_sink(org, sink),
        Verb::Update { target, destination } => {
            let stored = context.client.send(requests::get_sink(org, &target.sink)).await?;
            let patch = destination.patch(stored.json(), &Process)?;
            requests::update_sink(org, target.sink, &patch).if_match(target.if_match)
        }
        Verb::Pause(target) => requests::pause_sink(org, target.sink).if_match(target.if_match),
        Verb::Resume(target) => requests::resume_sink(org, target.sink).if_match(target.if_match),
    };
    let sink = context.client.send(request).await?.into_json();
    let mut columns = [COLUMNS, DETAIL_COLUMNS].concat();
    let secret = field!(SinkView: signing_secret);
    if !secret.json(&sink).is_null() {
        // The gateway returns a generated signing secret only in this response.
        columns.push(("SIGNING SECRET", secret.pointer()));
    }
    context.print_record(&columns, &sink)
}

//! `sink`: manages the sinks that an organization's changes are delivered to.

mod dead_letters;
mod delivery;
pub(super) mod destination;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::output::Column;
use super::overview::DryRun;
use super::{Call, Connection, Failure, amount, output};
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
  peat-gateway sink create --org acme --kafka changes --brokers kafka:9092
  peat-gateway sink create --org acme --redis redis://cache:6379 --stream changes
  peat-gateway sink create --org acme --postgres postgres://peat@db/field --from-snapshot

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
    #[arg(long, value_parser = ["beginning", "end", "snapshot"])]
    to: Option<String>,
    /// Seek to the event with this sequence number
    #[arg(long)]
    sequence: Option<u64>,
    /// Seek to the first event at or after this time, such as 2026-03-01T14:30:00Z
    #[arg(long, value_parser = amount::timestamp)]
    time: Option<u64>,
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

const COLUMNS: &[Column] = &[
    ("SINK", "/sink_id"),
    ("DESTINATION", "/sink_type"),
    ("ENABLED", "/enabled"),
    ("FILTER", "/filter"),
    ("CREATED", "/created_at"),
    ("REVISION", "/revision"),
    ("NAME", "/name"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let org = super::required_org(arguments.org.as_deref())?;
    let all = ["orgs", org, "sinks"];
    let patch = |target: &Target, body: Value| {
        Call::new(Method::PATCH, &["orgs", org, "sinks", &target.sink])
            .body(body)
            .revision(target.if_match)
    };
    let order = |target: &Target, verb: &str| {
        Call::new(Method::POST, &["orgs", org, "sinks", &target.sink, verb])
            .revision(target.if_match)
    };
    let call = match arguments.verb {
        Verb::DeadLetters(verb) => return dead_letters::run(&session, org, verb).await,
        Verb::List => {
            let sinks = session.client.list(Call::get(&all)).await?;
            return Ok(output::write(&session.rows(COLUMNS, &sinks))?);
        }
        Verb::Credentials { sink } => {
            let names = session
                .client
                .call(Call::get(&["orgs", org, "sinks", &sink, "credentials"]))
                .await?
                .body;
            return Ok(output::write(
                &session.record(&[("FIELDS", "/fields"), ("SET AT", "/set_at")], &names),
            )?);
        }
        Verb::Cursor { sink } => return delivery::cursor(&session, org, &sink).await,
        Verb::Status { sink } => return delivery::status(&session, org, sink.as_deref()).await,
        Verb::Attempts { sink } => return delivery::attempts(&session, org, &sink).await,
        Verb::Test { sink } => return delivery::test(&session, org, &sink).await,
        Verb::Seek { target, position } => {
            let to = match position {
                Position { sequence: Some(sequence), .. } => json!({ "sequence": sequence }),
                Position { time: Some(time_ms), .. } => json!({ "time_ms": time_ms }),
                Position { to, .. } => json!(to),
            };
            order(&target, "seek").body(json!({ "to": to }))
        }
        Verb::Delete { target, dry_run } => {
            let call = Call::new(Method::DELETE, &["orgs", org, "sinks", &target.sink])
                .revision(target.if_match);
            return dry_run.delete(&session, call).await;
        }
        Verb::Create { destination, from_earliest, from_snapshot, test } => {
            let mut body = destination.body(None, &Process)?;
            if from_earliest || from_snapshot {
                body["start"] = if from_snapshot { "snapshot" } else { "earliest" }.into();
            }
            if test {
                delivery::test_new(&session, org, &body).await?;
            }
            Call::new(Method::POST, &all).body(body)
        }
        Verb::Get { sink } => Call::get(&["orgs", org, "sinks", &sink]),
        Verb::Update { target, destination } => {
            let stored =
                session.client.call(Call::get(&["orgs", org, "sinks", &target.sink])).await?.body;
            patch(&target, destination.body(Some(&stored["sink_type"]), &Process)?)
        }
        Verb::Pause(target) => order(&target, "pause"),
        Verb::Resume(target) => order(&target, "resume"),
    };
    let sink = session.client.call(call).await?.body;
    let mut columns = COLUMNS.to_vec();
    if sink.get("signing_secret").is_some() {
        // The gateway returns a generated signing secret only in this response.
        columns.push(("SIGNING SECRET", "/signing_secret"));
    }
    Ok(output::write(&session.record(&columns, &sink))?)
}

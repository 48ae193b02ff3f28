//! `sink`: where an organisation's changes are delivered.

mod delivery;
pub(super) mod destination;
mod letters;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::output::Column;
use super::overview::DryRun;
use super::{Call, Connection, Failure, amount, output};
use destination::Destination;

/// From nothing to a first webhook.
const FIRST_STEPS: &str = "\
A first webhook:
  peat-gateway org create acme
  peat-gateway formation create field --org acme
  peat-gateway sink create --org acme --webhook https://example.org/in   shows the signing secret, once
  peat-gateway sink test SINK --org acme                                 sends a test event, shows the answer
  peat-gateway sink status SINK --org acme                               how it is doing, and why
  peat-gateway sink letters list SINK --org acme                         what it refused

Other sinks:
  peat-gateway sink create --org acme --kafka changes --brokers kafka:9092
  peat-gateway sink create --org acme --redis redis://cache:6379 --stream changes
  peat-gateway sink create --org acme --postgres postgres://peat@db/field --from-snapshot

docs/operations/sinks.md has a receiver that verifies signatures, and says what acknowledges an event.";

/// Arguments of `sink`.
#[derive(Args, Debug)]
#[command(after_help = FIRST_STEPS)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Id of the organisation
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Args, Debug)]
struct Target {
    /// The sink's id
    sink: String,
    /// Refuse unless this is its revision
    #[arg(long, value_name = "REVISION")]
    if_match: Option<u64>,
}

/// Where a sink is to go on.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct Position {
    /// The journal's oldest event, the next one to come, or each document as it is now
    #[arg(long, value_parser = ["beginning", "end", "snapshot"])]
    to: Option<String>,
    /// The event of this sequence
    #[arg(long)]
    sequence: Option<u64>,
    /// The journal's first event from this moment on, as 2026-03-01T14:30:00Z
    #[arg(long, value_parser = amount::moment)]
    time: Option<u64>,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a sink
    Create {
        #[command(flatten)]
        destination: Box<Destination>,
        /// Begin with the oldest change that the journal holds, instead of the next one
        #[arg(long)]
        from_earliest: bool,
        /// Begin with each document as it is now, and go on with what changes
        #[arg(long, conflicts_with = "from_earliest")]
        from_snapshot: bool,
        /// Send a test event first, and create the sink only if the event arrives
        #[arg(long)]
        test: bool,
    },
    /// List the organisation's sinks
    List,
    /// Show a sink's settings
    Get {
        /// Id of the sink
        sink: String,
    },
    /// Change a sink; what isn't named stays
    Update {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        destination: Box<Destination>,
    },
    /// Stop delivering; the cursor stays
    Pause(Target),
    /// Go on from the cursor
    Resume(Target),
    /// Show which credentials a sink has and since when, never their values
    Credentials {
        /// The sink's id
        sink: String,
    },
    /// Delete a sink with its credentials and cursor
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Show how far a sink has got
    Cursor {
        /// Id of the sink
        sink: String,
    },
    /// Show a sink's state, since when and why; without an id, that of all sinks
    Status {
        /// Id of the sink
        sink: Option<String>,
    },
    /// List a sink's last 100 attempts with their answers
    Attempts {
        /// Id of the sink
        sink: String,
    },
    /// Send a sink a test event and show what came back
    Test {
        /// Id of the sink
        sink: String,
    },
    /// Set a sink's cursor, to repeat events or to skip them
    Seek {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        position: Position,
    },
    /// See, redrive and discard events that a sink refused
    #[command(subcommand)]
    Letters(letters::Verb),
}

const COLUMNS: &[Column] = &[
    ("SINK", "/sink_id"),
    ("TO", "/sink_type"),
    ("ENABLED", "/enabled"),
    ("FILTER", "/filter"),
    ("CREATED", "/created_at"),
    ("REVISION", "/revision"),
    ("NAME", "/name"),
];

/// Runs the verb.
///
/// # Errors
/// The gateway refuses a request or can't be reached.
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
        Verb::Letters(verb) => return letters::run(&session, org, verb).await,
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
                &session.record(&[("FIELDS", "/fields"), ("SET", "/set_at")], &names),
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
        // The gateway shows a signing secret that it has generated only in this answer.
        columns.push(("SIGNING SECRET", "/signing_secret"));
    }
    Ok(output::write(&session.record(&columns, &sink))?)
}

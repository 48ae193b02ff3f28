//! `keys`: which keys seal secrets, and moving all secrets to another one.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_cluster::backup::Progress;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::output::{Column, Format};
use super::progress::Meter;
use super::{Call, Connection, Exit, Failure, Session, output};

/// The pause between two polls of a re-wrapping's progress.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How many looks in a row may fail, as while a leader is found, before waiting ends.
const FAILED_LOOKS_MAX: u32 = 120;

/// Arguments of `keys`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Show which key seals, which keys the nodes have, and how far a move to another one is
    Status,
    /// Make the nodes' configured key the sealing key, and re-wrap every secret; if that key
    /// already seals, have its provider make a new version
    Rotate(Pace),
    /// Re-wrap everything that isn't sealed with the newest version of the key that seals
    Rewrap(Pace),
}

#[derive(Args, Debug)]
struct Pace {
    /// Most secrets that are looked at in a second
    #[arg(long, value_name = "N", default_value_t = 100)]
    rate: u32,
    /// Return at once; `keys status` shows the progress
    #[arg(long)]
    no_wait: bool,
}

/// Arguments of `migrate-keys`.
#[derive(Args, Debug)]
pub struct MigrateArguments {
    #[command(flatten)]
    connection: Connection,
    /// Only say how many secrets would be re-wrapped
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pace: Pace,
}

const ABOUT: &[Column] = &[("seals", "/sealing"), ("configured", "/configured")];
const NODES: &[Column] = &[("NODE", "/node_id"), ("NAME", "/name"), ("KEYS", "/keys")];
const REWRAP: &[Column] = &[
    ("key", "/key"),
    ("state", "/state"),
    ("total", "/total"),
    ("looked_at", "/looked_at"),
    ("rewrapped", "/rewrapped"),
    ("failed", "/failed"),
    ("failure", "/failure"),
    ("began_at", "/began_at"),
    ("finished_at", "/finished_at"),
];
const PATH: [&str; 2] = ["cluster", "keys"];

/// Runs the verb.
///
/// # Errors
/// The gateway refuses a request or can't be reached.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    match arguments.verb {
        Verb::Status => status(&session).await,
        Verb::Rotate(pace) => begin(&session, "rotate", &pace).await,
        Verb::Rewrap(pace) => begin(&session, "rewrap", &pace).await,
    }
}

/// Runs `migrate-keys`, which moves all secrets to the key that the nodes are configured with.
///
/// # Errors
/// The gateway refuses a request or can't be reached.
pub(super) async fn migrate(arguments: MigrateArguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let keys = session.client.call(Call::get(&PATH)).await?.body;
    let configured = output::cell_whole(keys.get("configured"));
    if !arguments.dry_run {
        // Done already: the name promises no new version of a key.
        let verb = if keys["sealing"] == keys["configured"] { "rewrap" } else { "rotate" };
        return begin(&session, verb, &arguments.pace).await;
    }
    let in_use = session.client.call(Call::get(&["cluster", "keys", "in-use"])).await?.body;
    if let Format::Json = session.format {
        return Ok(output::write(&output::json(&in_use))?);
    }
    let counts = in_use.as_object().into_iter().flatten();
    let counts = counts.map(|(key, count)| (key, count.as_u64().unwrap_or_default()));
    let (done, left): (Vec<_>, Vec<_>) = counts.partition(|(key, _)| **key == configured);
    let sum = |counts: &[(&String, u64)]| counts.iter().map(|(_, count)| count).sum::<u64>();
    let mut text = format!("{} sealed secrets would be re-wrapped with {configured}\n", sum(&left));
    for (key, count) in &left {
        text.push_str(&format!("  {count} are sealed with {key}\n"));
    }
    text.push_str(&format!("{} are sealed with it already\n", sum(&done)));
    Ok(output::write(&text)?)
}

async fn status(session: &Session) -> Result<(), Failure> {
    let keys = session.client.call(Call::get(&PATH)).await?.body;
    let text = match (session.format, keys.get("nodes").and_then(Value::as_array)) {
        (Format::Table, Some(nodes)) => {
            let mut text = session.record(ABOUT, &keys);
            text.push_str(&format!("\n{}", session.rows(NODES, nodes)));
            if let Some(rewrap) = keys.get("rewrap").filter(|rewrap| !rewrap.is_null()) {
                text.push_str(&format!("\n{}", session.record(REWRAP, rewrap)));
            }
            for problem in keys["problems"].as_array().into_iter().flatten() {
                text.push_str(&format!("\n{}\n", output::cell_whole(Some(problem))));
            }
            text
        }
        _ => output::json(&keys),
    };
    Ok(output::write(&text)?)
}

/// Begins, and waits until all is done.
async fn begin(session: &Session, verb: &str, pace: &Pace) -> Result<(), Failure> {
    let call = Call::new(Method::POST, &["cluster", "keys", verb]);
    let call = call.body(json!({ "rows_per_second": pace.rate }));
    let mut rewrap = session.client.call(call).await?.body;
    if !pace.no_wait {
        rewrap = wait(session, rewrap).await?;
    }
    output::write(&session.record(REWRAP, &rewrap))?;
    match rewrap["failed"].as_u64() {
        Some(failed) if failed > 0 => {
            let message =
                format!("{failed} secrets could not be re-wrapped: they still need their old key");
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(()),
    }
}

/// Waits for the end of a re-wrapping, across changes of leader.
async fn wait(session: &Session, begun: Value) -> Result<Value, Failure> {
    let mut meter = Meter::new("re-wrapping");
    let mut failed_looks = 0;
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let rewrap = match session.client.call(Call::get(&PATH)).await {
            Ok(answer) => answer.body["rewrap"].clone(),
            // A failover, or the node behind this URL restarts.
            Err(error) if error.exit() == Exit::Unavailable && failed_looks < FAILED_LOOKS_MAX => {
                failed_looks += 1;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        failed_looks = 0;
        if rewrap["began_at"] != begun["began_at"] || rewrap["key"] != begun["key"] {
            return Err(Failure::new(
                Exit::Refused,
                "somebody else has begun another one meanwhile",
            ));
        }
        let number = |field: &str| rewrap[field].as_u64().unwrap_or_default();
        let ended = rewrap["finished_at"].is_u64();
        // The total is from the beginning; secrets come and go.
        let rows_total = number("total").max(number("looked_at") + u64::from(!ended));
        let rows = if ended { rows_total } else { number("looked_at") };
        meter.show(Progress { rows, rows_total });
        if ended {
            return Ok(rewrap);
        }
    }
}

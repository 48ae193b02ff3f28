//! `keys`: shows and rotates the keys that encrypt secrets.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_cluster::backup::Progress;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::output::{Column, Format};
use super::progress::ProgressMeter;
use super::{Call, Connection, Exit, Failure, Session, output};

/// Polling interval for rewrap progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of consecutive failed polls, for example during an election, before giving up.
const FAILED_POLLS_MAX: u32 = 120;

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
    /// Show the active encryption key, the keys on each node, and rotation progress
    Status,
    /// Make the nodes' configured key the active key and rewrap all secrets; if it is already active, have
    /// its provider create a new key version
    Rotate(RewrapOptions),
    /// Rewrap all secrets that aren't encrypted with the latest version of the active key
    Rewrap(RewrapOptions),
}

#[derive(Args, Debug)]
struct RewrapOptions {
    /// Maximum number of secrets to process per second
    #[arg(long, value_name = "N", default_value_t = 100)]
    rate: u32,
    /// Return immediately; `keys status` shows the progress
    #[arg(long)]
    no_wait: bool,
}

/// Arguments of `migrate-keys`.
#[derive(Args, Debug)]
pub struct MigrateArguments {
    #[command(flatten)]
    connection: Connection,
    /// Only report how many secrets would be rewrapped
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    options: RewrapOptions,
}

const ABOUT: &[Column] = &[("active", "/sealing"), ("configured", "/configured")];
const NODES: &[Column] = &[("NODE", "/node_id"), ("NAME", "/name"), ("KEYS", "/keys")];
const REWRAP: &[Column] = &[
    ("key", "/key"),
    ("state", "/state"),
    ("total", "/total"),
    ("scanned", "/looked_at"),
    ("rewrapped", "/rewrapped"),
    ("failed", "/failed"),
    ("failure", "/failure"),
    ("started", "/began_at"),
    ("finished", "/finished_at"),
];
const PATH: [&str; 2] = ["cluster", "keys"];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    match arguments.verb {
        Verb::Status => status(&session).await,
        Verb::Rotate(options) => begin(&session, "rotate", &options).await,
        Verb::Rewrap(options) => begin(&session, "rewrap", &options).await,
    }
}

/// Runs `migrate-keys`, which rewraps all secrets with the key that the nodes are configured with.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn migrate(arguments: MigrateArguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let keys = session.client.call(Call::get(&PATH)).await?.body;
    let configured = output::full_cell(keys.get("configured"));
    if !arguments.dry_run {
        // If the configured key is already active, only rewrap: a migration shouldn't create a new key version.
        let verb = if keys["sealing"] == keys["configured"] { "rewrap" } else { "rotate" };
        return begin(&session, verb, &arguments.options).await;
    }
    let in_use = session.client.call(Call::get(&["cluster", "keys", "in-use"])).await?.body;
    if let Format::Json = session.format {
        return Ok(output::write(&output::json(&in_use))?);
    }
    let counts = in_use.as_object().into_iter().flatten();
    let counts = counts.map(|(key, count)| (key, count.as_u64().unwrap_or_default()));
    let (done, left): (Vec<_>, Vec<_>) = counts.partition(|(key, _)| **key == configured);
    let sum = |counts: &[(&String, u64)]| counts.iter().map(|(_, count)| count).sum::<u64>();
    let mut text = format!("{} secrets would be rewrapped with {configured}\n", sum(&left));
    for (key, count) in &left {
        text.push_str(&format!("  {count} are encrypted with {key}\n"));
    }
    text.push_str(&format!("{} are already encrypted with it\n", sum(&done)));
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
                text.push_str(&format!("\n{}\n", output::full_cell(Some(problem))));
            }
            text
        }
        _ => output::json(&keys),
    };
    Ok(output::write(&text)?)
}

/// Starts a rotation or rewrap, and waits for it to finish unless `--no-wait` is set.
async fn begin(session: &Session, verb: &str, options: &RewrapOptions) -> Result<(), Failure> {
    let call = Call::new(Method::POST, &["cluster", "keys", verb]);
    let call = call.body(json!({ "rows_per_second": options.rate }));
    let mut rewrap = session.client.call(call).await?.body;
    if !options.no_wait {
        rewrap = wait(session, rewrap).await?;
    }
    output::write(&session.record(REWRAP, &rewrap))?;
    match rewrap["failed"].as_u64() {
        Some(failed) if failed > 0 => {
            let message =
                format!("{failed} secrets could not be rewrapped and still need their old key");
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(()),
    }
}

/// Waits for a rewrap to finish, across leader changes.
async fn wait(session: &Session, begun: Value) -> Result<Value, Failure> {
    let mut meter = ProgressMeter::new("rewrapping");
    let mut failed_polls = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let rewrap = match session.client.call(Call::get(&PATH)).await {
            Ok(answer) => answer.body["rewrap"].clone(),
            // A failover is in progress, or the node at this URL is restarting.
            Err(error) if error.exit() == Exit::Unavailable && failed_polls < FAILED_POLLS_MAX => {
                failed_polls += 1;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        failed_polls = 0;
        if rewrap["began_at"] != begun["began_at"] || rewrap["key"] != begun["key"] {
            return Err(Failure::new(
                Exit::Refused,
                "another rewrap was started while waiting for this one",
            ));
        }
        let number = |field: &str| rewrap[field].as_u64().unwrap_or_default();
        let ended = rewrap["finished_at"].is_u64();
        // The total was counted at the start, and secrets may have been added or removed since.
        let rows_total = number("total").max(number("looked_at") + u64::from(!ended));
        let rows = if ended { rows_total } else { number("looked_at") };
        meter.show(Progress { rows, rows_total });
        if ended {
            return Ok(rewrap);
        }
    }
}

//! `keys`: shows and rotates the keys that encrypt secrets.

use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{KeysView, NodeKeysView, RewrapOrder, RewrapView};
use peat_gateway_client::{Client, Request, requests};
use peat_gateway_cluster::backup::Progress;
use peat_gateway_config::Process;
use serde_json::Value;

use super::fields::{columns, field};
use super::output::{Column, Format};
use super::progress::ProgressMeter;
use super::words::counted;
use super::{Connection, Context, Exit, Failure, output, wait};

/// Number of secrets that a rewrap processes per second, unless the operator chooses.
pub(crate) const DEFAULT_RATE: u32 = 100;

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
    #[arg(long, value_name = "N", default_value_t = DEFAULT_RATE)]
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

const ABOUT: &[Column] = columns! { KeysView: ("active", sealing), ("configured", configured) };
const NODES: &[Column] = columns! { NodeKeysView:
    ("NODE", node_id),
    ("NAME", name),
    ("KEYS", keys),
};
const REWRAP: &[Column] = columns! { RewrapView:
    ("key", key),
    ("state", state),
    ("total", total),
    ("scanned", looked_at),
    ("rewrapped", rewrapped),
    ("failed", failed),
    ("failure", failure),
    ("started", began_at),
    ("finished", finished_at),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    match arguments.verb {
        Verb::Status => status(&context).await,
        Verb::Rotate(options) => start(&context, requests::rotate_keys, &options).await,
        Verb::Rewrap(options) => start(&context, requests::rewrap_keys, &options).await,
    }
}

/// Runs `migrate-keys`, which rewraps all secrets with the key that the nodes are configured with.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn migrate(arguments: MigrateArguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let keys = context.client.call(requests::get_keys()).await.map_err(|error| match error {
        peat_gateway_client::Error::Unreachable { .. } => {
            let remedy = "`migrate-keys` needs a running gateway, unlike that of the single-node gateway: start the \
                          nodes with both the old and the new key, as docs/operations/keys.md describes, and run it again";
            Failure::new(Exit::Unavailable, format!("{error}; {remedy}"))
        }
        other => other.into(),
    })?;
    if !arguments.dry_run {
        // If the configured key is already active, only rewrap: a migration shouldn't create a new key version.
        let request = if keys.sealing == keys.configured {
            requests::rewrap_keys
        } else {
            requests::rotate_keys
        };
        return start(&context, request, &arguments.options).await;
    }
    let in_use = context.client.send(requests::get_keys_in_use()).await?;
    if let Format::Json = context.format {
        return Ok(output::write(&output::json(in_use.json()))?);
    }
    let mut remaining = in_use.decode()?;
    let done = remaining.remove(&keys.configured).unwrap_or(0);
    let total = remaining.values().sum::<u64>();
    let configured = replace_invisible(&keys.configured);
    let total = counted(total, "secret", "secrets");
    let mut text = format!("{total} would be rewrapped with {configured}\n");
    for (key, count) in &remaining {
        text.push_str(&format!("  {count} encrypted with {key}\n"));
    }
    text.push_str(&format!("{done} are already encrypted with it\n"));
    Ok(output::write(&text)?)
}

async fn status(context: &Context) -> Result<(), Failure> {
    let keys = context.client.send(requests::get_keys()).await?.into_json();
    let mut text = context.record(ABOUT, &keys);
    if context.format == Format::Table {
        let nodes = context.by_name(NODES, field!(KeysView: nodes).items(&keys));
        text.push_str(&format!("\n{}", context.rows(NODES, &nodes)));
        let rewrap = field!(KeysView: rewrap).json(&keys);
        if !rewrap.is_null() {
            text.push_str(&format!("\n{}", context.record(REWRAP, rewrap)));
        }
        for problem in field!(KeysView: problems).items(&keys) {
            text.push_str(&format!("\n{}\n", output::full_cell(Some(problem))));
        }
    }
    Ok(output::write(&text)?)
}

/// Starts a rotation or rewrap, and waits for it to finish unless `--no-wait` is set.
async fn start(
    context: &Context,
    request: fn(&RewrapOrder) -> Request<RewrapView>,
    options: &RewrapOptions,
) -> Result<(), Failure> {
    let started =
        context.client.send(request(&RewrapOrder { rows_per_second: options.rate })).await?;
    let rewrap = if options.no_wait {
        started.into_json()
    } else {
        finished(&context.client, &started.decode()?).await?
    };
    context.print_record(REWRAP, &rewrap)?;
    match field!(RewrapView: failed).decode(&rewrap) {
        Some(failed) if failed > 0 => {
            let message = format!(
                "{} could not be rewrapped; keep the old key",
                counted(failed, "secret", "secrets")
            );
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(()),
    }
}

/// Waits for a rewrap to finish, across leader changes, and returns its JSON.
pub(crate) async fn finished(client: &Client, started: &RewrapView) -> Result<Value, Failure> {
    let mut meter = ProgressMeter::new("rewrapping");
    let mut latest = Value::Null;
    wait::indefinitely(async || {
        let keys = client.send(requests::get_keys()).await?;
        let is_ours =
            |rewrap: &RewrapView| rewrap.began_at == started.began_at && rewrap.key == started.key;
        let Some(rewrap) = keys.decode()?.rewrap.filter(is_ours) else {
            return Err(Failure::new(
                Exit::Rejected,
                "another rewrap was started while waiting for this one",
            ));
        };
        let finished = rewrap.finished_at.is_some();
        // The total was counted at the start, and secrets may have been added or removed since.
        let rows_total = rewrap.total.max(rewrap.looked_at + u64::from(!finished));
        let rows = if finished { rows_total } else { rewrap.looked_at };
        meter.show(Progress { rows, rows_total });
        latest = field!(KeysView: rewrap).json(keys.json()).clone();
        Ok(finished)
    })
    .await?;
    Ok(latest)
}

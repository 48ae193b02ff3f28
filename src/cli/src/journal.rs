//! `journal tail`: prints an organization's changes as sinks receive them.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_api_types::EventView;
use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_api_types::query::JournalQuery;
use peat_gateway_client::{Error, Response, requests};
use peat_gateway_config::Process;
use serde_json::Value;

use super::fields::{columns, field, items};
use super::leading::FormationFilter;
use super::newest::fetch_page;
use super::output::{Column, Format};
use super::{Connection, Context, Failure, output};

/// Polling interval for `--follow`: short enough to feel live, but much longer than a request takes.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(300);
/// Maximum number of events per request.
const PAGE_EVENTS: usize = 500;
/// Number of the latest events that are searched for a formation's, unless `--lines` is larger. Older ones need `--after`.
const SEARCHED_EVENTS: u64 = 10_000;

/// Arguments of `journal`.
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
    /// Print the latest changes, one per line
    Tail {
        /// Keep printing new changes as they arrive
        #[arg(short, long)]
        follow: bool,
        /// Start after this sequence number
        #[arg(long, value_name = "SEQUENCE")]
        after: Option<u64>,
        /// Number of recent events to print
        #[arg(short = 'n', long, default_value_t = 10, conflicts_with = "after")]
        lines: u64,
        #[command(flatten)]
        formation: FormationFilter,
    },
}

const COLUMNS: &[Column] = columns! { EventView:
    ("SEQUENCE", sequence),
    ("FORMATION", app_id),
    ("DOCUMENT", document_id),
    ("KIND", kind),
    ("PATCHES", patches),
};

/// Runs the subcommand. `-o json` prints one object per line (NDJSON), so it also works with `--follow`.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = &*context.org(arguments.org).await?;
    let Verb::Tail { follow, after, lines, formation: FormationFilter(formation) } = arguments.verb;
    if let Some(formation) = &formation {
        context.check_formation(org, formation).await?;
    }
    let mut after = match (after, &formation) {
        (Some(after), _) => after,
        (None, Some(formation)) => start_of_latest(&context, org, formation, lines).await?,
        (None, None) => newest(&context, org).await?.saturating_sub(lines),
    };
    while !output::is_closed() {
        let response = page(&context, org, after, PAGE_EVENTS).await?;
        let events = items(response.json());
        for (event, exact) in events.iter().zip(response.exact().into_items()) {
            after = sequence(event).unwrap_or(after);
            if formation.as_deref().is_none_or(|formation| is_from(event, formation)) {
                output::write(&line(context.format, event, &exact))?;
            }
        }
        if !events.is_empty() {
            continue;
        }
        if !follow {
            return Ok(());
        }
        tokio::time::sleep(FOLLOW_INTERVAL).await;
    }
    Ok(())
}

async fn page(
    context: &Context,
    org: &str,
    after: u64,
    limit: usize,
) -> Result<Response<Vec<EventView>>, Error> {
    let query = JournalQuery { after: Some(after), limit: Some(limit) };
    fetch_page(&context.client, requests::get_journal(org).query(&query)).await
}

fn sequence(event: &Value) -> Option<u64> {
    field!(EventView: sequence).decode(event)
}

fn is_from(event: &Value, formation: &str) -> bool {
    field!(EventView: app_id).json(event) == formation
}

/// Returns the sequence number after which a formation's latest `lines` events start.
async fn start_of_latest(
    context: &Context,
    org: &str,
    formation: &str,
    lines: u64,
) -> Result<u64, Error> {
    let end = newest(context, org).await?;
    let start = end.saturating_sub(SEARCHED_EVENTS.max(lines));
    let mut found = Vec::new();
    let mut after = start;
    while after < end {
        let response = page(context, org, after, PAGE_EVENTS).await?;
        let events = items(response.json());
        found.extend(events.iter().filter(|event| is_from(event, formation)).filter_map(sequence));
        after = events.last().and_then(sequence).unwrap_or(end);
    }
    if start > 0 && (found.len() as u64) < lines {
        eprintln!("searched only the events after {start}; use --after for earlier ones");
    }
    let first = found.iter().rev().take(usize::try_from(lines).unwrap_or(usize::MAX)).next_back();
    Ok(first.map_or(after, |first| first.saturating_sub(1)))
}

/// Returns the latest event's sequence number, or 0 if there are no events.
///
/// Sequence numbers have no gaps, so the end can be found by probing for an event after a given number. An
/// exponential search followed by a binary search takes about 2·log₂ short reads.
async fn newest(context: &Context, org: &str) -> Result<u64, Error> {
    let mut below = 0;
    let mut above = 1;
    while let Some(event) = items(page(context, org, above, 1).await?.json()).first() {
        below = sequence(event).unwrap_or(above);
        above = below.saturating_mul(2);
    }
    while below < above {
        let middle = below + (above - below) / 2;
        match items(page(context, org, middle, 1).await?.json()).first() {
            Some(event) => below = sequence(event).unwrap_or(middle + 1).max(middle + 1),
            None => above = middle,
        }
    }
    Ok(below)
}

fn line(format: Format, event: &Value, exact: &ExactJson) -> String {
    match format {
        Format::Json => format!("{exact}\n"),
        Format::Table => {
            let cell = |(_, pointer): &Column| match *pointer {
                "/kind" if event["event_type"].is_string() => {
                    output::table_cell(event, "/event_type")
                }
                _ => output::table_cell(event, pointer),
            };
            let cells: Vec<String> = COLUMNS.iter().map(cell).collect();
            format!("{}\n", cells.join("  "))
        }
    }
}

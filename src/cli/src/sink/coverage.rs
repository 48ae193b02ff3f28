//! `sink explain`, `backfill` and `repair`: what a destination lacks, and how it gets it.

use std::time::Duration;

use clap::Args;
use peat_gateway_api_types::query::DeliveryQuery;
use peat_gateway_api_types::{
    BackfillBody, BackfillView, DeliveryExplanation, RepairDecision, SinkState, SkipView,
};
use peat_gateway_client::requests;
use serde_json::json;

use crate::fields::{columns, items};
use crate::output::Column;
use crate::{Context, Exit, Failure, confirm, exit_of, wait};

const EXPLANATION_COLUMNS: &[Column] = columns! { DeliveryExplanation:
    ("FORMATION", app_id),
    ("SEQUENCE", sequence),
    ("STATE", state),
    ("EXPLANATION", explanation),
};

const SKIP_COLUMNS: &[Column] = columns! { SkipView:
    ("SKIPPED FROM", first),
    ("TO", last),
    ("RECORDED", recorded_at),
    ("BECAUSE", description),
};

const BACKFILL_COLUMNS: &[Column] = columns! { BackfillView:
    ("BACKFILL", backfill_id),
    ("FORMATION", app_id),
    ("COLLECTION", collection),
    ("DOCUMENT", document_id),
    ("SENT", sent),
};

#[derive(Args, Debug, Default)]
pub(super) struct Backfill {
    /// Sink ID or name
    pub(super) sink: String,
    /// Only this formation
    #[arg(long)]
    formation: Option<String>,
    /// Only this collection
    #[arg(long, value_name = "NAME")]
    collection: Option<String>,
    /// Only the document with this key
    #[arg(long, value_name = "KEY")]
    document: Option<String>,
    /// Also send the documents that the sink already has
    #[arg(long)]
    all: bool,
    /// Return once the backfill has started
    #[arg(long)]
    no_wait: bool,
    /// Send nothing: cancel the unfinished backfills, and end the warning about missing documents
    #[arg(long, conflicts_with_all = ["formation", "collection", "document", "all", "no_wait"])]
    dismiss: bool,
}

/// Shows whether a sink has a document's latest change and, if not, why.
pub(super) async fn explain(
    context: &Context,
    org: &str,
    sink: &str,
    formation: Option<String>,
    document: &str,
    wait_secs: Option<u64>,
) -> Result<(), Failure> {
    if let Some(formation) = &formation {
        context.check_formation(org, formation).await?;
    }
    let mut query = DeliveryQuery::default();
    query.app_id = formation;
    let request = || requests::explain_delivery(org, sink, document).query(&query);
    if let Some(secs) = wait_secs {
        wait::until(Duration::from_secs(secs), async || {
            let found = match context.client.call(request()).await {
                Err(error) if exit_of(&error) == Exit::NotFound => {
                    return Ok(Some(error.to_string()));
                }
                found => found?,
            };
            if found.is_empty() {
                return Ok(Some("the gateway doesn't have the document".to_owned()));
            }
            Ok(found.into_iter().find(|one| one.state != "delivered").map(|one| one.explanation))
        })
        .await?;
    }
    let response = context.client.send(request()).await?;
    context.print_rows_in_full(EXPLANATION_COLUMNS, items(response.json()))?;
    if response.decode()?.iter().any(|one| one.needs_backfill) {
        eprintln!(
            "To send it, run `peat-gateway sink backfill {sink} --org {org} --document KEY`."
        );
    }
    Ok(())
}

/// Prints a sink's skips and backfills below its status.
pub(super) async fn print_details(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    let coverage = context.client.send(requests::get_sink_coverage(org, sink)).await?.into_json();
    context.print_details(SKIP_COLUMNS, items(&coverage["skips"]))?;
    context.print_details(BACKFILL_COLUMNS, items(&coverage["backfills"]))
}

/// Starts a backfill and waits for it, or dismisses the sink's backfills.
pub(super) async fn backfill(
    context: &Context,
    org: &str,
    arguments: Backfill,
) -> Result<(), Failure> {
    let Backfill { sink, formation, collection, document, all, no_wait, dismiss } = arguments;
    if dismiss {
        return Ok(context.client.send(requests::dismiss_backfill(org, sink)).await.map(drop)?);
    }
    if let Some(formation) = &formation {
        context.check_formation(org, formation).await?;
    }
    let mut body = BackfillBody::default();
    body.app_id = formation;
    body.collection = collection;
    body.document_id = document;
    body.all = all;
    let running = context.client.call(requests::start_backfill(org, &sink, &body)).await?.backfills;
    if no_wait {
        return context.print_rows(BACKFILL_COLUMNS, items(&json!(running)));
    }
    // Backfills run in order, so a later one doesn't delay this one.
    let own = running.last().map_or(0, |last| last.backfill_id);
    wait::indefinitely(async || {
        let running = context.client.call(requests::get_sink_coverage(org, &sink)).await?.backfills;
        let status = context.client.call(requests::get_sink_status(org, &sink)).await?;
        if running.iter().all(|one| one.backfill_id > own) {
            if status.dead_letters > 0 {
                eprintln!(
                    "warning: the sink has dead letters ({}); see `peat-gateway sink status`",
                    status.dead_letters
                );
            }
            eprintln!("The backfill has finished.");
            return Ok(true);
        }
        if matches!(status.state, SinkState::Paused | SinkState::Suspended | SinkState::Off) {
            let message = format!(
                "the sink is {}; the backfill continues when you resume it",
                status.state.as_str()
            );
            return Err(Failure::new(Exit::Failed, message));
        }
        Ok(false)
    })
    .await
}

/// Offers a backfill after a change that needs one, or starts it if it was `requested`.
pub(crate) async fn offer_backfill(
    context: &Context,
    org: &str,
    sink: &str,
    reason: &str,
    requested: Option<bool>,
) -> Result<(), Failure> {
    eprintln!("note: {reason}");
    if requested.map_or_else(|| confirm::offer("Start a backfill?"), Ok)? {
        context.client.send(requests::start_backfill(org, sink, &BackfillBody::default())).await?;
        eprintln!("The backfill has started; `peat-gateway sink status` shows its progress.");
    } else {
        eprintln!("To send the documents, run `peat-gateway sink backfill {sink} --org {org}`.");
    }
    Ok(())
}

/// Starts or declines the repair that a sink waits for.
pub(super) async fn repair(
    context: &Context,
    org: &str,
    sink: &str,
    decline: bool,
) -> Result<(), Failure> {
    let mut decision = RepairDecision::default();
    decision.decline = decline;
    Ok(context.client.send(requests::decide_repair(org, sink, &decision)).await.map(drop)?)
}

//! `sink update`: shows the consequences of a change before making it.

use clap::Args;
use peat_gateway_api_types::{SinkSpec, SinkUpdatePreview, SinkView};
use peat_gateway_client::requests;
use peat_gateway_client::{Client, Error};
use peat_gateway_config::Process;

use super::destination::Destination;
use super::redaction::send_confirmed;
use super::{Target, coverage, print};
use crate::confirm::Warnings;
use crate::fields::field;
use crate::kept_credentials::GivenCredentials;
use crate::{Context, Failure};

#[derive(Args, Debug)]
pub(super) struct Update {
    #[command(flatten)]
    pub(super) target: Target,
    #[command(flatten)]
    destination: Destination,
    #[command(flatten)]
    warnings: Warnings,
    /// Start a backfill if the update leaves the destination without some documents
    #[arg(long)]
    backfill: bool,
}

/// Updates a sink.
pub(super) async fn run(context: &Context, org: &str, update: Update) -> Result<(), Failure> {
    let Update { target: Target { sink, if_match }, destination, warnings, backfill } = update;
    let stored = context.client.send(requests::get_sink(org, &sink)).await?;
    let is_complete = destination.has_all_credentials();
    let mut patch = destination.spec(Some(stored.json()), &Process)?;
    if patch.credentials.is_some() {
        let given = GivenCredentials { credentials: patch.credentials.as_ref(), is_complete };
        let list = requests::get_credential_names(org, &sink);
        patch.keep_credentials = given.to_keep(&context.client, list).await?;
    }
    // These repeat stored values, and would undo a concurrent update, such as one that drops another field.
    let repeats_stored = patch.filter.is_some() || patch.redact.is_some();
    let revision = field!(SinkView: revision).decode(stored.json());
    let if_match = if_match.or_else(|| revision.filter(|_| repeats_stored));
    let found = preview(&context.client, org, &sink, &patch).await?;
    let sentences: Vec<String> =
        found.warnings.iter().map(|warning| format!("the update {warning}")).collect();
    warnings.print_and_confirm(&sentences)?;
    let request = |patch: &SinkSpec| requests::update_sink(org, &sink, patch).if_match(if_match);
    print(context, send_confirmed(context, patch, warnings, request).await?)?;
    match found.backfill_reason {
        Some(reason) => {
            let requested = (backfill || warnings.is_unattended()).then_some(backfill);
            coverage::offer_backfill(context, org, &sink, &reason, requested).await
        }
        None => Ok(()),
    }
}

/// Returns the consequences of an update.
pub(crate) async fn preview(
    client: &Client,
    org: &str,
    sink: &str,
    patch: &SinkSpec,
) -> Result<SinkUpdatePreview, Error> {
    client
        .call(requests::preview_sink_update(org, sink, &patch.clone().with_credentials(None)))
        .await
}

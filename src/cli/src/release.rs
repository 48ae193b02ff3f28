//! `cluster release`: shows what a restored cluster will do to each destination, and releases it.

use clap::Args;
use peat_gateway_api_types::ReleaseEffect;
use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::ReleaseQuery;
use peat_gateway_client::{Error, requests};

use super::output::{self, Format};
use super::{Context, Failure, confirm};

/// Arguments of `cluster release`.
#[derive(Args, Debug)]
pub(super) struct Arguments {
    /// Only show what a release does to each destination
    #[arg(long)]
    dry_run: bool,
    /// Release although the recovery log is missing, or the backup has a rotation in progress. This is audited
    #[arg(long)]
    force: bool,
    /// Don't ask before releasing
    #[arg(long, short)]
    yes: bool,
}

/// Runs the subcommand.
pub(super) async fn run(context: &Context, arguments: Arguments) -> Result<(), Failure> {
    let effects = match context.client.call(requests::preview_release()).await {
        // Earlier releases have no preview.
        Err(Error::Problem { status: 404 | 405, .. }) if !arguments.dry_run => Vec::new(),
        effects => effects?,
    };
    let text: String = effects.iter().map(describe).collect();
    if arguments.dry_run {
        return Ok(output::write(&match context.format {
            Format::Table if effects.is_empty() => "No destination is affected.\n".to_owned(),
            Format::Table => text,
            Format::Json => output::json(&serde_json::json!(effects)),
        })?);
    }
    if !effects.is_empty() {
        eprint!("{text}");
        confirm::ask(arguments.yes)?;
    }
    let mut query = ReleaseQuery::default();
    query.force = arguments.force.then_some(true);
    context.execute(requests::release_cluster().query(&query)).await
}

fn describe(sink: &ReleaseEffect) -> String {
    let ReleaseEffect { org_id, kind, destination, effect, .. } = sink;
    let name = sink_name(sink.name.as_deref(), &sink.sink_id);
    let heading = format!("{org_id}/{name} ({kind}) {destination}");
    format!("{}\n  {}\n", replace_invisible(heading.trim_end()), replace_invisible(effect))
}

//! `cluster release`: shows what a restored cluster will do to each destination, and releases it.

use clap::Args;
use peat_gateway_api_types::ReleaseEffect;
use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::ReleaseQuery;
use peat_gateway_client::requests;

use super::output::{self, Format};
use super::{Context, Failure, amount, confirm};

/// Arguments of `cluster release`.
#[derive(Args, Debug)]
pub(super) struct Arguments {
    /// Only show what a release does to each destination, and fail if the release would
    #[arg(long)]
    dry_run: bool,
    /// Release although the recovery log is missing. This is audited
    #[arg(long)]
    force: bool,
    /// Also replay the recovery logs of clusters that may have been either a rehearsal or a replacement
    #[arg(long)]
    replay_ambiguous_logs: bool,
    /// Don't ask before releasing
    #[arg(long, short)]
    yes: bool,
}

/// Runs the subcommand.
pub(super) async fn run(context: &Context, arguments: Arguments) -> Result<(), Failure> {
    let effects = context.client.call(requests::preview_release()).await?;
    let text: String = effects.iter().map(describe).collect();
    let mut query = ReleaseQuery::default();
    query.force = arguments.force.then_some(true);
    query.replay_ambiguous_logs = arguments.replay_ambiguous_logs.then_some(true);
    if arguments.dry_run {
        output::write(&match context.format {
            Format::Table if effects.is_empty() => "No destination is affected.\n".to_owned(),
            Format::Table => text,
            Format::Json => output::json(&serde_json::json!(effects)),
        })?;
        return check(context, query).await;
    }
    if !effects.is_empty() {
        eprint!("{text}");
        confirm::ask(arguments.yes)?;
    }
    context.execute(requests::release_cluster().query(&query)).await
}

/// Fails as the release would.
async fn check(context: &Context, query: ReleaseQuery) -> Result<(), Failure> {
    match context.client.call(requests::check_release().query(&query)).await {
        Err(error) if error.code() == Some("unknown_path") => {
            eprintln!("warning: this gateway is too old to check whether the release is blocked");
            Ok(())
        }
        checked => Ok(checked?),
    }
}

/// Returns the line of `cluster status` that says how far the recovery log was read; empty if none was.
pub(super) async fn describe_recovery_log(context: &Context) -> String {
    match context.client.call(requests::get_recovery_log()).await {
        Ok(log) => log.read_to.map_or_else(String::new, |time| {
            format!("\nrecovery log: read up to {}\n", amount::format_timestamp(time))
        }),
        Err(error) => {
            eprintln!("warning: failed to read the status of the recovery log: {error}");
            String::new()
        }
    }
}

fn describe(sink: &ReleaseEffect) -> String {
    let ReleaseEffect { org_id, kind, destination, effect, .. } = sink;
    let name = sink_name(sink.name.as_deref(), &sink.sink_id);
    let heading = format!("{org_id}/{name} ({kind}) {destination}");
    format!("{}\n  {}\n", replace_invisible(heading.trim_end()), replace_invisible(effect))
}

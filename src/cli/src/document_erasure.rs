//! The part of `document erase` and `document status` that reports on the sinks.

use std::time::Duration;

use peat_gateway_api_types::{DocumentStatus, SinkErasure};
use serde_json::Value;

use super::fields::{columns, field};
use super::output::Column;
use super::{Context, Failure};

/// How long `erase` waits for sinks that are on their way to the deletion.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

const SINK_COLUMNS: &[Column] = columns! { SinkErasure:
    ("SINK", name),
    ("STATE", state),
    ("EXPLANATION", explanation),
};

/// Returns whether a sink is still on its way to the deletion.
pub(super) fn has_pending_sink(status: &DocumentStatus) -> bool {
    status.sinks.iter().flatten().any(|sink| sink.state == "pending")
}

/// Prints the sinks below a status. JSON output already has them.
pub(super) fn print_sinks(context: &Context, status: &Value) -> Result<(), Failure> {
    context.print_details(SINK_COLUMNS, field!(DocumentStatus: sinks).items(status))
}

/// Returns a warning about the sinks that aren't done.
pub(super) fn warning(status: &DocumentStatus) -> Option<String> {
    let Some(sinks) = &status.sinks else {
        return Some(
            "the sinks may keep copies; listing them requires `sink:read` and a gateway of 0.1.2 or later".to_owned(),
        );
    };
    let is_done =
        |sink: &&SinkErasure| ["removed", "never_delivered"].contains(&sink.state.as_str());
    let names: Vec<_> =
        sinks.iter().filter(|sink| !is_done(sink)).map(|sink| sink.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the destinations of these sinks may still have the content: {}; `document status` shows what to do",
            names.join(", ")
        )
    })
}

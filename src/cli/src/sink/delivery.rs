//! `sink cursor`, `status`, `attempts` and `test`: delivery status and diagnostics.

use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{AttemptView, CursorView, RepairView, SinkSpec, SinkStatus, SinkView};
use peat_gateway_client::requests;
use serde_json::Value;

use crate::fields::{columns, field};
use crate::output::{Column, Format};
use crate::{Context, Exit, Failure};

const CURSOR_COLUMNS: &[Column] = columns! { CursorView:
    ("ACKNOWLEDGED", acknowledged),
    ("AHEAD", ahead),
    ("JOURNAL", head),
    ("LAG", lag),
    ("DEAD LETTERS", dead_letters),
    ("MISSED", missed),
    ("EPOCH", epoch),
    ("UPDATED", updated_at),
};

const OVERVIEW_COLUMNS: &[Column] = columns! { SinkStatus:
    ("SINK", sink_id),
    ("STATE", state),
    ("SINCE", since),
    ("LAG", behind_events),
    ("LAG (SECONDS)", behind_seconds),
    ("DEAD LETTERS", dead_letters),
    ("REASON", reason),
};

/// The overview shows only a sink's first warning.
const FIRST_WARNING_COLUMN: &[Column] = columns! { SinkStatus: ("WARNING", warnings[0]) };

const REPAIR_COLUMNS: &[Column] = columns! { RepairView:
    ("REPAIR STARTED", began_at),
    ("AFTER", after),
    ("THROUGH", through),
    ("BY SNAPSHOT", by_snapshot),
    ("REASON", reason),
};

/// Additional fields shown for a single sink's status.
const DETAIL_COLUMNS: &[Column] = columns! { SinkStatus:
    ("REMEDY", advice),
    ("NEXT RETRY", next_try_at),
    ("DISABLES AT", off_at),
    ("DOCUMENTS WAITING", documents_waiting),
    ("CATCHING UP", catching_up),
};

const ATTEMPT_COLUMNS: &[Column] = columns! { AttemptView:
    ("FINISHED", ended_at),
    ("DURATION MS", duration_ms),
    ("SEQUENCE", sequence),
    ("EVENTS", events),
    ("FORMATION", app_id),
    ("DOCUMENT", document_id),
    ("REQUEST", request),
    ("DELIVERED", delivered),
    ("RESPONSE", answer),
};

/// Shows a sink's delivery position.
pub(super) async fn cursor(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    context.show(requests::get_cursor(org, sink), CURSOR_COLUMNS).await
}

/// Shows the state of one sink.
pub(super) async fn status(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    let columns = [OVERVIEW_COLUMNS, DETAIL_COLUMNS].concat();
    let status = context.client.send(requests::get_sink_status(org, sink)).await?.into_json();
    context.print_record(&columns, &status)?;
    // The empty pointer selects the whole item.
    context.print_details(&[("WARNINGS", "")], field!(SinkStatus: warnings).items(&status))?;
    context.print_details(REPAIR_COLUMNS, field!(SinkStatus: repairs).items(&status))?;
    super::coverage::print_details(context, org, sink).await
}

/// Shows the state of each of these sinks.
pub(super) async fn overview(context: &Context, org: &str, sinks: &[Value]) -> Result<(), Failure> {
    let name = field!(SinkView: name);
    let mut all = Vec::new();
    for sink in sinks {
        let id = field!(SinkView: sink_id).decode(sink).unwrap_or_default();
        let mut status = context.client.send(requests::get_sink_status(org, id)).await?.into_json();
        if context.format == Format::Table {
            status[name.name()] = name.json(sink).clone();
        }
        all.push(status);
    }
    let mut columns = [OVERVIEW_COLUMNS, FIRST_WARNING_COLUMN].concat();
    columns.insert(1, ("NAME", name.pointer()));
    context.print_rows(&columns, &all)
}

/// Lists a sink's most recent delivery attempts.
pub(super) async fn attempts(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    context.list_in_order(requests::list_attempts(org, sink), ATTEMPT_COLUMNS).await
}

/// Sends a test event to a sink. Fails if the event isn't delivered.
pub(super) async fn test(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    let attempt = context.client.send(requests::test_sink(org, sink)).await?;
    context.print_record(ATTEMPT_COLUMNS, attempt.json())?;
    check_delivered(&attempt.decode()?)
}

/// Sends a test event to a sink that isn't saved yet. Fails if the event isn't delivered.
pub(super) async fn test_new(context: &Context, org: &str, sink: &SinkSpec) -> Result<(), Failure> {
    check_delivered(&context.client.call(requests::test_new_sink(org, sink)).await?)
}

fn check_delivered(attempt: &AttemptView) -> Result<(), Failure> {
    if attempt.delivered {
        return Ok(());
    }
    let response = replace_invisible(&attempt.answer);
    Err(Failure::new(Exit::Failed, format!("the test event was not delivered: {response}")))
}

//! `sink cursor`, `status`, `attempts` and `test`: delivery status and diagnostics.

use reqwest::Method;
use serde_json::Value;

use crate::connection::Session;
use crate::output::{self, Column};
use crate::{Call, Exit, Failure};

const CURSOR_COLUMNS: &[Column] = &[
    ("ACKNOWLEDGED", "/acknowledged"),
    ("AHEAD", "/ahead"),
    ("JOURNAL", "/head"),
    ("LAG", "/lag"),
    ("DEAD LETTERS", "/dead_letters"),
    ("MISSED", "/missed"),
    ("EPOCH", "/epoch"),
    ("UPDATED", "/updated_at"),
];

const OVERVIEW_COLUMNS: &[Column] = &[
    ("SINK", "/sink_id"),
    ("STATE", "/state"),
    ("SINCE", "/since"),
    ("LAG", "/behind_events"),
    ("LAG (SECONDS)", "/behind_seconds"),
    ("DEAD LETTERS", "/dead_letters"),
    ("REASON", "/reason"),
];

/// Additional fields shown for a single sink's status.
const DETAIL_COLUMNS: &[Column] = &[
    ("REMEDY", "/advice"),
    ("NEXT RETRY", "/next_try_at"),
    ("DISABLES AT", "/off_at"),
    ("DOCUMENTS WAITING", "/documents_waiting"),
    ("CATCHING UP", "/catching_up"),
];

const ATTEMPT_COLUMNS: &[Column] = &[
    ("FINISHED", "/ended_at"),
    ("DURATION MS", "/duration_ms"),
    ("SEQUENCE", "/sequence"),
    ("EVENTS", "/events"),
    ("REQUEST", "/request"),
    ("DELIVERED", "/delivered"),
    ("RESPONSE", "/answer"),
];

/// Shows a sink's delivery position.
pub(super) async fn cursor(session: &Session, org: &str, sink: &str) -> Result<(), Failure> {
    let cursor = read(session, org, sink, "cursor").await?;
    Ok(output::write(&session.record(CURSOR_COLUMNS, &cursor))?)
}

/// Shows the state of one sink, or of all.
pub(super) async fn status(
    session: &Session,
    org: &str,
    sink: Option<&str>,
) -> Result<(), Failure> {
    if let Some(sink) = sink {
        let status = read(session, org, sink, "status").await?;
        return Ok(output::write(
            &session.record(&[OVERVIEW_COLUMNS, DETAIL_COLUMNS].concat(), &status),
        )?);
    }
    let mut all = Vec::new();
    for sink in session.client.list(Call::get(&["orgs", org, "sinks"])).await? {
        all.push(read(session, org, sink["sink_id"].as_str().unwrap_or_default(), "status").await?);
    }
    Ok(output::write(&session.rows(OVERVIEW_COLUMNS, &all))?)
}

/// Lists a sink's most recent delivery attempts.
pub(super) async fn attempts(session: &Session, org: &str, sink: &str) -> Result<(), Failure> {
    let attempts = read(session, org, sink, "attempts").await?;
    Ok(output::write(
        &session.rows(ATTEMPT_COLUMNS, attempts.as_array().map_or(&[], Vec::as_slice)),
    )?)
}

/// Sends a test event to a sink. Fails if the event isn't delivered.
pub(super) async fn test(session: &Session, org: &str, sink: &str) -> Result<(), Failure> {
    let call = Call::new(Method::POST, &["orgs", org, "sinks", sink, "test"]);
    let attempt = session.client.call(call).await?.body;
    output::write(&session.record(ATTEMPT_COLUMNS, &attempt))?;
    arrived(&attempt)
}

/// Sends a test event to a sink that isn't saved yet. Fails if the event isn't delivered.
pub(super) async fn test_new(session: &Session, org: &str, sink: &Value) -> Result<(), Failure> {
    let call = Call::new(Method::POST, &["orgs", org, "sinks", "test"]).body(sink.clone());
    arrived(&session.client.call(call).await?.body)
}

fn arrived(attempt: &Value) -> Result<(), Failure> {
    if attempt["delivered"] == true {
        return Ok(());
    }
    let answer = output::full_cell(attempt.get("answer"));
    Err(Failure::new(Exit::Failed, format!("the test event was not delivered: {answer}")))
}

async fn read(session: &Session, org: &str, sink: &str, part: &str) -> Result<Value, Failure> {
    Ok(session.client.call(Call::get(&["orgs", org, "sinks", sink, part])).await?.body)
}

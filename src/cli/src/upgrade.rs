//! `cluster upgrade`, which enables a newer build's commands, and `cluster settings`.

use clap::Args;
use reqwest::Method;
use serde_json::{Map, Value, json};

use super::output::{Column, Format};
use super::{Call, Failure, Session, amount, output};

#[derive(Args, Debug)]
pub(super) struct Changes {
    /// Whether the leader finishes an upgrade automatically or waits for an operator
    #[arg(long, value_parser = ["auto", "manual"])]
    upgrade: Option<String>,
    /// Retention of idempotency keys, such as 24h; a number without a unit is in ms
    #[arg(long, value_name = "TIME", value_parser = amount::milliseconds)]
    idempotency_retention_ms: Option<u64>,
    /// Retention of delivered journal rows, such as 1h; a number without a unit is in ms
    #[arg(long, value_name = "TIME", value_parser = amount::milliseconds)]
    journal_retention_ms: Option<u64>,
}

const SETTINGS: &[Column] = &[
    ("version", "/version"),
    ("upgrade", "/upgrade"),
    ("idempotency_retention_ms", "/idempotency_retention_ms"),
    ("journal_retention_ms", "/journal_retention_ms"),
];

/// Finishes an upgrade.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn upgrade(session: &Session, without: &[String]) -> Result<(), Failure> {
    let call = Call::new(Method::POST, &["cluster", "upgrade"]);
    let call = call.body(json!({ "without": without }));
    let raised = session.client.call(call).await?.body;
    let text = match session.format {
        Format::Json => output::json(&raised),
        Format::Table if raised.get("from") == raised.get("to") => format!(
            "nothing to finish: the cluster is at version {}, the latest that every member supports\n",
            output::cell(raised.get("to"))
        ),
        Format::Table => format!(
            "upgraded the cluster to version {} from {}\n",
            output::cell(raised.get("to")),
            output::cell(raised.get("from"))
        ),
    };
    Ok(output::write(&text)?)
}

/// Shows or changes the settings.
pub(super) async fn settings(session: &Session, changes: Changes) -> Result<(), Failure> {
    let body: Map<String, Value> = [
        ("upgrade", changes.upgrade.map(Value::from)),
        ("idempotency_retention_ms", changes.idempotency_retention_ms.map(Value::from)),
        ("journal_retention_ms", changes.journal_retention_ms.map(Value::from)),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name.to_owned(), value?)))
    .collect();
    let path = ["cluster", "settings"];
    let call = match body.is_empty() {
        true => Call::get(&path),
        false => Call::new(Method::PATCH, &path).body(Value::Object(body)),
    };
    let settings = session.client.call(call).await?.body;
    Ok(output::write(&session.record(SETTINGS, &settings))?)
}

/// Describes what an upgrade is waiting for, one item per line.
pub(super) fn waits_for(upgrade: &Value) -> String {
    let Some(to) = upgrade.get("to") else {
        return String::new();
    };
    let to = output::cell(Some(to));
    let held_back = upgrade.get("held_back_by").and_then(Value::as_array);
    let held_back: Vec<String> =
        held_back.into_iter().flatten().map(|reason| output::full_cell(Some(reason))).collect();
    if !held_back.is_empty() {
        let lines: String = held_back.iter().map(|reason| format!("  {reason}\n")).collect();
        return format!("upgrade to version {to} is blocked by\n{lines}");
    }
    match upgrade.get("automatic_in_ms").and_then(Value::as_u64) {
        Some(wait_ms) => format!(
            "upgrade to version {to} finishes in {} s; run `peat-gateway cluster upgrade` to finish it now\n",
            wait_ms.div_ceil(1000)
        ),
        None => format!("upgrade to version {to} is waiting for `peat-gateway cluster upgrade`\n"),
    }
}

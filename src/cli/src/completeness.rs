//! `formation completeness`: whether the gateway has everything that devices hold.

use std::fmt::Write;

use serde_json::Value;

use super::output::{self, Column, Format, full_cell};
use super::overview::with;
use super::{Call, Failure, Session};

const COLUMNS: &[Column] = &[
    ("ORG", "/org_id"),
    ("FORMATION", "/app_id"),
    ("STATUS", "/status"),
    ("LAG (DOCUMENTS)", "/documents_behind"),
    ("GAPS", "/gap_count"),
];

/// Prints each formation's status, followed by its gaps.
pub(super) async fn show(
    session: &Session,
    org: Option<&str>,
    app: Option<&str>,
) -> Result<(), Failure> {
    let call = with(with(Call::get(&["completeness"]), "org_id", org), "app_id", app);
    let formations = session.client.list(call).await?;
    let mut text = session.rows(COLUMNS, &formations);
    if matches!(session.format, Format::Table) {
        text.extend(formations.iter().map(describe_gaps));
    }
    Ok(output::write(&text)?)
}

/// Renders gaps as paragraphs, because a table would truncate keys and remedies.
fn describe_gaps(formation: &Value) -> String {
    let [org, app] = ["org_id", "app_id"].map(|field| full_cell(formation.get(field)));
    let gaps = formation["gaps"].as_array().map_or(&[][..], Vec::as_slice);
    let mut text = String::new();
    for gap in gaps {
        writeln!(text, "\n{org}/{app}: {}", full_cell(gap.get("reason"))).ok();
        for field in ["document", "device", "detail", "remedy"] {
            if !gap[field].is_null() {
                writeln!(text, "  {field:8}  {}", full_cell(gap.get(field))).ok();
            }
        }
    }
    let unlisted = formation["gap_count"].as_u64().unwrap_or(0).saturating_sub(gaps.len() as u64);
    if unlisted > 0 {
        writeln!(text, "\n{org}/{app}: {unlisted} more not listed").ok();
    }
    text
}

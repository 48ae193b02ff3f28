//! `formation completeness`: whether the gateway has everything that devices hold.

use std::fmt::Write;

use peat_gateway_api_types::query::ScopeQuery;
use peat_gateway_api_types::{FormationCompleteness, Gap};
use peat_gateway_client::requests;
use serde_json::Value;

use super::fields::{columns, field, items};
use super::output::{self, Column, Format, full_cell};
use super::{Context, Failure};

const COLUMNS: &[Column] = columns! { FormationCompleteness:
    ("ORG", org_id),
    ("FORMATION", app_id),
    ("STATUS", status),
    ("LAG (DOCUMENTS)", documents_behind),
    ("GAPS", gap_count),
};

const GAP_DETAILS: &[Column] = columns! { Gap:
    ("document", document),
    ("device", device),
    ("detail", detail),
    ("remedy", remedy),
};

/// Prints each formation's status, followed by its gaps.
pub(super) async fn show(context: &Context, scope: &ScopeQuery) -> Result<(), Failure> {
    let response = context.client.list(requests::list_completeness().query(scope)).await?;
    let formations = items(response.json());
    let mut text = context.rows(COLUMNS, formations);
    if context.format == Format::Table {
        text.extend(formations.iter().map(describe_gaps));
    }
    Ok(output::write(&text)?)
}

/// Renders gaps as paragraphs, because a table would truncate keys and remedies.
fn describe_gaps(formation: &Value) -> String {
    let org = field!(FormationCompleteness: org_id).text(formation);
    let app = field!(FormationCompleteness: app_id).text(formation);
    let gaps = field!(FormationCompleteness: gaps).items(formation);
    let mut text = String::new();
    for gap in gaps {
        writeln!(text, "\n{org}/{app}: {}", field!(Gap: reason).text(gap)).ok();
        for (label, pointer) in GAP_DETAILS {
            if let Some(value) = gap.pointer(pointer).filter(|value| !value.is_null()) {
                writeln!(text, "  {label:8}  {}", full_cell(Some(value))).ok();
            }
        }
    }
    let count = field!(FormationCompleteness: gap_count).decode(formation).unwrap_or(0);
    let unlisted = count.saturating_sub(gaps.len() as u64);
    if unlisted > 0 {
        writeln!(text, "\n{org}/{app}: {unlisted} more not listed").ok();
    }
    text
}

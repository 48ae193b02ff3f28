//! `formation completeness`: whether the gateway has everything that devices hold.

use std::fmt::Write;

use peat_gateway_api_types::query::{ListQuery, ScopeQuery};
use peat_gateway_api_types::{FormationCompleteness, Gap};
use peat_gateway_client::{Request, requests};
use serde_json::Value;

use super::fields::{columns, field, items};
use super::output::{self, Column, Format, full_cell};
use super::{Context, Exit, Failure, exit_of, links};

/// Maximum number of formations whose devices are described, at one request each.
const DESCRIBED_FORMATIONS_MAX: usize = 20;
/// Maximum number of devices that are described per formation.
const DESCRIBED_DEVICES_MAX: usize = 10;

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

/// Prints each formation's status, followed by what is outstanding and by its gaps.
pub(super) async fn show(context: &Context, scope: &ScopeQuery) -> Result<(), Failure> {
    let response = context.client.list(requests::list_completeness().query(scope)).await?;
    let formations = &*context.by_name(COLUMNS, items(response.json()));
    let mut text = context.rows(COLUMNS, formations);
    if context.format == Format::Table {
        let is_behind = |formation: &&Value| {
            field!(FormationCompleteness: status).json(formation) != "complete"
                || scope.app_id.is_some()
        };
        for formation in formations.iter().filter(is_behind).take(DESCRIBED_FORMATIONS_MAX) {
            text += &describe_devices(context, formation).await?;
        }
        text.extend(formations.iter().map(describe_gaps));
    }
    Ok(output::write(&text)?)
}

/// Describes the devices from which the gateway still needs something, and the transfers that wait for it.
async fn describe_devices(context: &Context, formation: &Value) -> Result<String, Failure> {
    let org = field!(FormationCompleteness: org_id).text(formation);
    let app = field!(FormationCompleteness: app_id).text(formation);
    let filter = Some("complete:false".to_owned());
    let sort = Some("-outstanding".to_owned());
    let behind = ListQuery { filter, sort, ..ListQuery::default() };
    let behind = if_available(context, requests::list_links(&org, &app).query(&behind)).await?;
    let mut lines: Vec<String> = behind.iter().filter_map(links::describe_progress).collect();
    if lines.len() > DESCRIBED_DEVICES_MAX {
        let unlisted = lines.split_off(DESCRIBED_DEVICES_MAX).len();
        lines.push(format!("{unlisted} more; see `device list --links`"));
    }
    let transfers = if_available(context, requests::list_waiting_transfers(&org, &app)).await?;
    lines.extend((!transfers.is_empty()).then(|| links::describe_transfers(transfers.len())));
    let mut text = if lines.is_empty() { String::new() } else { "\n".to_owned() };
    for line in lines {
        writeln!(text, "{org}/{app}: {line}").ok();
    }
    Ok(text)
}

/// Fetches a list, which is empty if the gateway predates it or the caller may not read it.
async fn if_available<T>(context: &Context, list: Request<Vec<T>>) -> Result<Vec<Value>, Failure> {
    match context.client.list(list).await {
        Ok(response) => Ok(items(response.json()).to_vec()),
        Err(error) if matches!(exit_of(&error), Exit::NotFound | Exit::Forbidden) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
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

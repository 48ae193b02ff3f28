//! Removes an erased document's content from its earlier rows of `events`. (INV-19)
//!
//! The rows themselves stay, because missing ones could pass for a loss.

use std::collections::BTreeMap;

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{DeletionReason, EventKind};
use serde::Deserialize;
use serde_json::json;

use super::documents::Event;
use super::preparation::Prepared;
use super::sql::{Sql, column};
use crate::sinks::{Delivery, Failure};

const ATTEMPT: &str = "remove erased content from events";

const MAY_UPDATE: &str = "SELECT has_table_privilege('{schema}.events', 'UPDATE')";

/// The rows of another gateway may have higher sequences, so the time counts too.
const BLANK: &str = "
    UPDATE {schema}.events kept SET patches = CASE WHEN kept.patches IS NOT NULL THEN '[]'::jsonb END {assignments}
    FROM json_to_recordset($2::json) AS sent (app_id text, document_id text, sequence bigint, observed_ms float8)
    WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, sent.app_id, sent.document_id)
      AND (kept.sequence < sent.sequence OR kept.observed_at < to_timestamp(sent.observed_ms / 1000))
      AND ({has_content})";

const REMAINING: &str = "
    SELECT erased.app_id::text, erased.document_id::text
    FROM {schema}.documents erased JOIN {schema}.events deletion USING (sequence, event_id)
    WHERE erased.org_id = $1 AND erased.deleted AND deletion.actor_id = $2 AND EXISTS (
        SELECT FROM {schema}.events kept
        WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, erased.app_id, erased.document_id) AND ({has_content}))
    LIMIT 1";

#[derive(Deserialize)]
struct Body<'b> {
    reason: Option<&'b str>,
}

/// Whether an event is the deletion of an erased document.
pub(super) fn is_erasure(delivery: &Delivery) -> bool {
    let has_reason = |body: Body<'_>| body.reason == Some(DeletionReason::Erased.word());
    delivery.kind == EventKind::Tombstone.word()
        && serde_json::from_slice(&delivery.body).is_ok_and(has_reason)
}

/// Blanks the earlier rows of the documents that a batch erases, unless the table is append-only for this user.
pub(super) async fn blank(
    sql: &Sql,
    tables: &Prepared,
    org: &OrgId,
    events: &[Event<'_>],
) -> Result<(), Failure> {
    let erasures = events.iter().filter(|event| is_erasure(event.delivery));
    // A document's events are in order, so the last one stays in the map.
    let newest: BTreeMap<_, _> = erasures.map(|event| (event.names(), event)).collect();
    if newest.is_empty() || !may_update(sql).await? {
        return Ok(());
    }
    let row = |event: &Event<'_>| {
        json!({
            "app_id": event.delivery.app, "document_id": event.key, "sequence": event.sequence(),
            "observed_ms": event.delivery.observed_at,
        })
    };
    let rows = json!(newest.into_values().map(row).collect::<Vec<_>>()).to_string();
    let assignments: Vec<_> =
        tables.content_columns.iter().flat_map(|name| [", ", name, " = NULL"]).collect();
    let statement = BLANK
        .replace("{assignments}", &assignments.concat())
        .replace("{has_content}", &has_content(tables));
    sql.execute(ATTEMPT, &statement, &[org.as_str(), &rows]).await.map(drop)
}

/// Returns a warning if the table is append-only for this user, and has content of an erased document.
pub(super) async fn warning(
    sql: &Sql,
    tables: &Prepared,
    org: &OrgId,
) -> Result<Option<String>, Failure> {
    if may_update(sql).await? {
        return Ok(None);
    }
    let statement = REMAINING.replace("{has_content}", &has_content(tables));
    let actor = DeletionReason::Erased.actor();
    let rows = sql.query("look for erased content", &statement, &[org.as_str(), &actor]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let app: &str = column(row, 0)?;
    let key: &str = column(row, 1)?;
    Ok(Some(format!(
        "{}.events still has content of the erased document {key} of {app}, because the sink's user may not update that \
         table; delete the document's rows",
        tables.schema
    )))
}

async fn may_update(sql: &Sql) -> Result<bool, Failure> {
    column(&sql.query_one("look up the privileges", MAY_UPDATE, &[]).await?, 0)
}

fn has_content(tables: &Prepared) -> String {
    let others = tables.content_columns.iter().flat_map(|name| [" OR kept.", name, " IS NOT NULL"]);
    std::iter::once("kept.patches <> '[]'::jsonb").chain(others).collect()
}

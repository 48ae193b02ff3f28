//! Removes an erased document's content from its earlier rows of `events`. (INV-19)
//!
//! The rows themselves stay, because missing ones could pass for a loss.

use std::collections::BTreeMap;

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{DeletionReason, EventKind};
use serde::Deserialize;
use tokio_postgres::types::Type;

use super::document_rows::Event;
use super::lookups::{Keys, from_history, has_history_index};
use super::preparation::Prepared;
use super::sql::{Parameter, Sql, column};
use crate::sinks::{Delivery, Failure};

const ATTEMPT: &str = "remove erased content from events";

const MAY_UPDATE: &str = "SELECT has_table_privilege('{schema}.events', 'UPDATE')";

/// Maximum number of rows per update, so that a long history can't time out on every attempt. The rest are updated in
/// the same transaction.
const ROWS_MAX: usize = 5000;

/// The rows of another gateway may have higher sequences, so the time counts too.
const EARLIER: &str = "
    SELECT kept.sequence::bigint, kept.event_id::text
    FROM unnest($2, $3, $4, $5) AS erased (app_id, document_id, sequence, observed_ms), LATERAL (SELECT {columns} {history}) kept
    WHERE (kept.sequence < erased.sequence OR kept.observed_at < to_timestamp(erased.observed_ms / 1000))
      AND ({has_content})";

const BLANK: &str = "
    UPDATE {schema}.events kept SET patches = CASE WHEN kept.patches IS NOT NULL THEN '[]'::jsonb END {assignments}
    FROM unnest((SELECT $1), (SELECT $2)) AS sent (sequence, event_id)
    WHERE (kept.sequence, kept.event_id) = (sent.sequence, sent.event_id)";

const REMAINING: &str = "
    SELECT erased.app_id::text, erased.document_id::text
    FROM (SELECT app_id, document_id, sequence, event_id FROM {schema}.documents WHERE org_id = $1 AND deleted
          ORDER BY app_id, document_id) erased
    WHERE (SELECT actor_id FROM {schema}.events WHERE (sequence, event_id) = (erased.sequence, erased.event_id) LIMIT 1) = $2
      AND EXISTS (SELECT FROM (SELECT {columns} {history}) kept WHERE {has_content})
    LIMIT 1";

/// Without the index, a join reads the table once rather than once per document.
const UNINDEXED_HISTORY: &str = "FROM {schema}.events WHERE (org_id, app_id, document_id) = ($1, erased.app_id, erased.document_id)";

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
    let keys = Keys::from_iter(newest.keys().copied());
    let sequences = Vec::from_iter(newest.values().map(|event| event.sequence()));
    let times = Vec::from_iter(newest.values().map(|event| event.delivery.observed_at as f64));
    let org = org.as_str();
    let parameters =
        keys.parameters(&org, &[(&sequences, Type::INT8_ARRAY), (&times, Type::FLOAT8_ARRAY)]);
    let query = completed(sql, EARLIER, tables).await?;
    let assignments: Vec<_> =
        tables.content_columns.iter().flat_map(|name| [", ", name, " = NULL"]).collect();
    let statement = BLANK.replace("{assignments}", &assignments.concat());
    for rows in sql.query_typed(ATTEMPT, &query, &parameters).await?.chunks(ROWS_MAX) {
        let sequences: Vec<i64> =
            rows.iter().map(|row| column(row, 0)).collect::<Result<_, _>>()?;
        let ids: Vec<&str> = rows.iter().map(|row| column(row, 1)).collect::<Result<_, _>>()?;
        let parameters: [Parameter<'_>; 2] =
            [(&sequences, Type::INT8_ARRAY), (&ids, Type::TEXT_ARRAY)];
        sql.execute_typed(ATTEMPT, &statement, &parameters).await?;
    }
    Ok(())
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
    let statement = completed(sql, REMAINING, tables).await?;
    let actor = DeletionReason::Erased.actor();
    let rows = sql.read("look for erased content", &statement, &[org.as_str(), &actor]).await?;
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

/// Fills in the parts of a query that depend on the table's columns and indexes.
async fn completed(sql: &Sql, query: &str, tables: &Prepared) -> Result<String, Failure> {
    let history =
        if has_history_index(sql).await? { from_history!("erased") } else { UNINDEXED_HISTORY };
    let mut columns = "sequence, event_id, observed_at, patches".to_owned();
    let mut has_content = "kept.patches <> '[]'::jsonb".to_owned();
    for name in &tables.content_columns {
        columns.extend([", ", name]);
        has_content.extend([" OR kept.", name, " IS NOT NULL"]);
    }
    Ok(query
        .replace("{history}", history)
        .replace("{columns}", &columns)
        .replace("{has_content}", &has_content))
}

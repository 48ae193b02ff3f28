//! Adds the column `collection` and the indexes to tables that an earlier release created.
//!
//! Adding the column takes no time. Filling it and building the indexes blocks the table, so the sink does that only
//! for a small one, and only once. Delivery requires none of this, but a query by collection would miss rows, so the sink
//! warns about whatever is left for the owner to do.

use super::sql::{Sql, column};
use crate::sinks::Failure;

/// Maximum size in bytes of a table, with its indexes, that is rewritten automatically.
const TABLE_BYTES_MAX: i64 = 256 << 20;
/// The indexes of `tables.sql` that came with the column.
const INDEXES: [Index; 3] = [
    Index {
        table: "events",
        name: "events_by_document",
        columns: "org_id, app_id, document_id, sequence",
    },
    Index { table: "events", name: "events_by_time", columns: "observed_at" },
    Index {
        table: "documents",
        name: "documents_by_collection",
        columns: "org_id, app_id, collection",
    },
];

const SIZE: &str = "SELECT pg_total_relation_size($1::regclass)";
/// The rows that are examined for a missing collection, by table: the oldest and the newest ones, and an organization's.
const SAMPLES: [(&str, &str); 2] = [
    (
        "events",
        "(SELECT org_id, collection FROM {schema}.events ORDER BY sequence LIMIT 10000)
         UNION ALL (SELECT org_id, collection FROM {schema}.events ORDER BY sequence DESC LIMIT 10000)",
    ),
    (
        "documents",
        "SELECT org_id, collection FROM {schema}.documents WHERE org_id = $1 ORDER BY app_id, document_id LIMIT 200000",
    ),
];
const COLLECTION: &str = "split_part(document_id, ':', 1)";

/// Fills the new column of one table, and builds its indexes, if it can.
pub(super) async fn complete(sql: &Sql, table: &str) -> Result<(), Failure> {
    // Unlike an `UPDATE`, a rewrite fires no triggers.
    let statements = format!(
        "ALTER TABLE {{schema}}.{table} ALTER collection TYPE text USING {COLLECTION};{}",
        indexes(&sql.quoted, table, "")
    );
    alter_if_small(sql, table, &statements).await
}

/// Runs statements that block a table, unless it is large or they take long.
pub(super) async fn alter_if_small(
    sql: &Sql,
    table: &str,
    statements: &str,
) -> Result<(), Failure> {
    let name = format!("{}.{table}", sql.quoted);
    let bytes: i64 = column(&sql.query_one("measure a table", SIZE, &[&name]).await?, 0)?;
    let script =
        format!("SET LOCAL lock_timeout = '2s'; SET LOCAL statement_timeout = '6s'; {statements}");
    if bytes <= TABLE_BYTES_MAX
        && let Err(failure) = sql.script("rewrite it", &script).await
    {
        tracing::info!(table = name, %failure, "could not fill or index a new column of a Postgres table");
    }
    Ok(())
}

/// Returns the warning for a table to which the sink can't add the column. A generated one has a value in every row,
/// whenever the sink notices it.
pub(super) fn missing_column_warning(schema: &str, table: &str) -> String {
    let name = format!("{schema}.{table}");
    format!(
        "the table {name} lacks the column collection; as its owner, run: ALTER TABLE {name} ADD IF NOT EXISTS collection \
         text GENERATED ALWAYS AS ({COLLECTION}) STORED;{}",
        indexes(schema, table, " CONCURRENTLY")
    )
}

/// Returns a warning for each of these tables in which rows of an organization lack their collection.
pub(super) async fn unfilled_warnings(
    sql: &Sql,
    schema: &str,
    org: &str,
    tables: &[&str],
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for (table, sample) in SAMPLES.into_iter().filter(|(table, _)| tables.contains(table)) {
        let query = format!(
            "SELECT FROM ({sample}) sample WHERE org_id = $1 AND collection IS NULL LIMIT 1"
        );
        if !sql.read("check the tables", &query, &[org]).await?.is_empty() {
            let name = format!("{schema}.{table}");
            warnings.push(format!(
                "older rows of {name} lack their collection, so a query by collection misses them; as its owner, run: \
                 UPDATE {name} SET collection = {COLLECTION} WHERE collection IS NULL;{}",
                indexes(schema, table, " CONCURRENTLY")
            ));
        }
    }
    Ok(warnings)
}

struct Index {
    table: &'static str,
    name: &'static str,
    columns: &'static str,
}

fn indexes(schema: &str, table: &str, how: &str) -> String {
    let own = INDEXES.iter().filter(|index| index.table == table);
    own.map(|Index { name, columns, .. }| {
        format!(" CREATE INDEX{how} IF NOT EXISTS {name} ON {schema}.{table} ({columns});")
    })
    .collect()
}

//! Adds the column `collection` and the indexes to tables that an earlier release created.
//!
//! Adding the column takes no time. Filling it and building the indexes blocks the table, so the sink does that only
//! for a small one, and only once. Nothing here is required for delivery.

use super::sql::{Sql, column};
use crate::sinks::Failure;

/// Maximum size in bytes of a table, with its indexes, that is rewritten automatically.
const TABLE_BYTES_MAX: i64 = 256 << 20;
/// The indexes of `tables.sql`, by table.
const INDEXES: [(&str, &str, &str); 3] = [
    ("events", "events_by_document", "org_id, app_id, document_id, sequence"),
    ("events", "events_by_time", "observed_at"),
    ("documents", "documents_by_collection", "org_id, app_id, collection"),
];

const SIZE: &str = "SELECT pg_total_relation_size($1::regclass)";

/// Fills the new column of one table, and builds its indexes. If it can't, logs how to do that by hand.
pub(super) async fn complete(sql: &Sql, table: &str) -> Result<(), Failure> {
    let name = format!("{}.{table}", sql.quoted);
    let bytes: i64 = column(&sql.query_one("measure a table", SIZE, &[&name]).await?, 0)?;
    let indexes = |how: &str| -> String {
        let own = INDEXES.iter().filter(|(of, ..)| *of == table);
        own.map(|(_, index, columns)| {
            format!(" CREATE INDEX{how} IF NOT EXISTS {index} ON {name} ({columns});")
        })
        .collect()
    };
    // Unlike an `UPDATE`, a rewrite fires no triggers.
    let script = format!(
        "SET LOCAL lock_timeout = '2s'; SET LOCAL statement_timeout = '6s';
         ALTER TABLE {name} ALTER collection TYPE text USING split_part(document_id, ':', 1);{}",
        indexes("")
    );
    let reason = match bytes <= TABLE_BYTES_MAX {
        true => sql.script("rewrite it", &script).await.err().map(|failure| failure.reason),
        false => Some(format!("it has {bytes} bytes")),
    };
    if let Some(reason) = reason {
        let statements = format!(
            "UPDATE {name} SET collection = split_part(document_id, ':', 1) WHERE collection IS NULL;{}",
            indexes(" CONCURRENTLY")
        );
        tracing::warn!(
            table = name,
            reason,
            statements,
            "older rows of a Postgres table lack their collection and its indexes; run the statements"
        );
    }
    Ok(())
}

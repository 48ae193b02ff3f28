//! The parts of statements that find rows by key, with the same plan whatever the table's statistics say.
//!
//! A table may be new, unanalyzed, or analyzed before this organization had rows. The planner then expects one row per
//! formation, and may serve `(org_id, app_id, document_id) = …` from any index that begins with `org_id`, which reads
//! the whole formation for each key. So each lookup asks for an order that only the right index has, and transactions
//! disable sorting. `BETWEEN` stands for `=`, which would make that order redundant. (ADR 0082)

use tokio_postgres::types::Type;

use super::sql::{Parameter, Sql};
use crate::sinks::Failure;

/// Expands to the rest of a `SELECT` that reads one row of `documents`. The organization is `$1`.
macro_rules! from_document {
    ($app:literal, $key:literal) => {
        concat!(
            " FROM {schema}.documents WHERE org_id = $1 AND app_id = ",
            $app,
            " AND document_id BETWEEN ",
            $key,
            " AND ",
            $key,
            " ORDER BY document_id LIMIT 1"
        )
    };
}
pub(super) use from_document;

/// Expands to the rest of a `SELECT` that reads the events of the document in the row `$row`, oldest first.
macro_rules! from_history {
    ($row:literal) => {
        concat!(
            " FROM {schema}.events kept WHERE kept.org_id = $1 AND kept.app_id = ",
            $row,
            ".app_id AND kept.document_id BETWEEN ",
            $row,
            ".document_id AND ",
            $row,
            ".document_id ORDER BY kept.document_id, kept.sequence"
        )
    };
}
pub(super) use from_history;

/// An `UPDATE` has no order, so it goes to the address that a lookup has found.
const BY_ADDRESS: &str = concat!(
    "LATERAL (SELECT tableoid AS part, ctid AS address, sequence, content_sequence",
    from_document!("sent.app_id", "sent.document_id"),
    ") found WHERE kept.ctid = found.address AND kept.tableoid = found.part"
);
const BY_KEY: &str = concat!(
    "LATERAL (SELECT sequence, content_sequence",
    from_document!("sent.app_id", "sent.document_id"),
    ") found WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, sent.app_id, sent.document_id)"
);

/// A table that an earlier release created may lack `events_by_document`.
const HAS_HISTORY_INDEX: &str = "
    SELECT FROM pg_index WHERE indrelid = $1::regclass AND indisvalid
    AND pg_get_indexdef(indexrelid) LIKE '% USING btree (org_id, app_id, document_id, sequence)'";

/// The documents that a statement reads from its parameters `$2` and `$3`.
///
/// A statement should read each array in a subquery, as in `unnest((SELECT $2), …)`. The planner then expects ten
/// elements, and doesn't scan a table in order to find many.
#[derive(Default)]
pub(super) struct Keys<'k> {
    apps: Vec<&'k str>,
    keys: Vec<&'k str>,
}

impl<'k> FromIterator<(&'k str, &'k str)> for Keys<'k> {
    fn from_iter<I: IntoIterator<Item = (&'k str, &'k str)>>(names: I) -> Self {
        let (apps, keys) = names.into_iter().unzip();
        Self { apps, keys }
    }
}

impl Keys<'_> {
    /// Returns the parameters from `$1` on.
    pub(super) fn parameters<'p>(
        &'p self,
        org: &'p &str,
        others: &[Parameter<'p>],
    ) -> Vec<Parameter<'p>> {
        let names: [Parameter<'p>; 3] =
            [(org, Type::TEXT), (&self.apps, Type::TEXT_ARRAY), (&self.keys, Type::TEXT_ARRAY)];
        [&names, others].concat()
    }

    /// Runs `UPDATE {schema}.documents kept SET … FROM … sent, {found} AND …`, and returns the number of changes. The
    /// conditions must read `found` rather than `kept`, and repeating the statement must change nothing more.
    pub(super) async fn update(
        &self,
        sql: &Sql,
        attempt: &str,
        statement: &str,
        org: &str,
        others: &[Parameter<'_>],
    ) -> Result<u64, Failure> {
        if self.keys.is_empty() {
            return Ok(0);
        }
        let found = if sql.has_row_addresses { BY_ADDRESS } else { BY_KEY };
        let statement = statement.replace("{found}", found);
        let parameters = self.parameters(&org, others);
        let mut changes = sql.execute_typed(attempt, &statement, &parameters).await?;
        // A row that someone else updates meanwhile moves to another address. The first run skips it, but locks it.
        if changes < self.keys.len() as u64 {
            changes += sql.execute_typed(attempt, &statement, &parameters).await?;
        }
        Ok(changes)
    }
}

/// Whether an index serves [`from_history`].
pub(super) async fn has_history_index(sql: &Sql) -> Result<bool, Failure> {
    let table = format!("{}.events", sql.quoted);
    Ok(!sql.query("look for the indexes", HAS_HISTORY_INDEX, &[&table]).await?.is_empty())
}

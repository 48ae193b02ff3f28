//! Takes over rows that were written under another lineage: by an earlier cluster, before a restore, or for an
//! earlier organization of the same name.
//!
//! Their sequences are unrelated to this gateway's, so their `content_sequence` is set to -1, which any event
//! overwrites. Their content is kept, because it may be the only copy.

use super::positions::{self, Key};
use super::sql::{Sql, column};
use crate::sinks::Failure;

const HISTORY: &str = "
    SELECT EXISTS (SELECT FROM {schema}.documents WHERE org_id = $1),
           EXISTS (SELECT FROM {schema}.positions WHERE split_part(writer, '/', 1) = split_part($2, '/', 1)),
           EXISTS (SELECT FROM {schema}.positions WHERE sequence > 0)";

/// Marks one page and returns its last key. One statement for a large table would time out.
const MARK: &str = "
    WITH page AS (
        SELECT org_id, app_id, document_id FROM {schema}.documents
        WHERE org_id = $1 AND (org_id, app_id, document_id) > ($1, $2, $3)
        ORDER BY org_id, app_id, document_id LIMIT 5000
    ), marked AS (
        UPDATE {schema}.documents kept SET content_sequence = -1 FROM page
        WHERE (kept.org_id, kept.app_id, kept.document_id) = (page.org_id, page.app_id, page.document_id)
          AND content_sequence >= 0)
    SELECT app_id::text, document_id::text FROM page ORDER BY page.app_id DESC, page.document_id DESC LIMIT 1";

const COUNT: &str = "
    SELECT count(*) FROM {schema}.documents WHERE org_id = $1 AND content_sequence < 0 AND NOT deleted";

/// What a sink knows about its own past.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Past {
    /// It has no checkpoint: it is new, or an earlier release ran it.
    Unknown,
    /// It has used the schema under this lineage.
    SameLineage,
    /// It has written to the schema under another lineage, so the cluster was restored.
    OtherLineage,
}

/// A sink's claim on its organization's rows.
pub(super) struct Claim<'c> {
    pub(super) org: &'c str,
    pub(super) writer: &'c str,
    pub(super) lineage: i64,
    pub(super) past: Past,
}

impl Claim<'_> {
    /// Records the lineage, after marking the rows of any other. Runs its own transactions, and can be repeated after
    /// an interruption.
    pub(super) async fn establish(&self, sql: &Sql) -> Result<(), Failure> {
        let Self { org, lineage, .. } = *self;
        let mut after = None::<(String, String)>;
        loop {
            sql.begin().await?;
            positions::lock(sql, &[Key::Generation(org)]).await?;
            let [owner, retired] =
                positions::read(sql, [Key::Lineage(org), Key::Retired(org, lineage)]).await?;
            if retired != 0 {
                // Two running gateways would otherwise overwrite each other's rows indefinitely.
                return Err(Failure::down(format!(
                    "another gateway has taken over the rows of {org} in schema {schema}; give this sink another schema, \
                     or stop the other gateway's sink and run: DELETE FROM {schema}.positions WHERE writer = '{}';",
                    Key::Retired(org, lineage).name(),
                    schema = sql.schema,
                )));
            }
            if owner == lineage {
                return sql.commit().await;
            }
            if owner != 0 {
                positions::write(sql, &[(Key::Retired(org, owner), -1)]).await?;
            } else if after.is_none() && !self.finds_foreign_rows(sql).await? {
                positions::write(sql, &[(Key::Lineage(org), lineage)]).await?;
                return sql.commit().await;
            }
            let (app, key) = after.clone().unwrap_or_default();
            let page = sql.query("mark another gateway's rows", MARK, &[org, &app, &key]).await?;
            if let Some(last) = page.first() {
                after = Some((column(last, 0)?, column(last, 1)?));
            } else {
                let takeover = if after.is_some() { positions::random_token() } else { 0 };
                let values = [
                    (Key::Lineage(org), lineage),
                    (Key::Takeover(org), takeover),
                    (Key::Generation(org), positions::random_token()),
                ];
                positions::write(sql, &values).await?;
            }
            sql.commit().await?;
        }
    }

    /// Decides whose rows a schema without a recorded lineage has. Either an earlier release wrote them, or `positions`
    /// was emptied.
    async fn finds_foreign_rows(&self, sql: &Sql) -> Result<bool, Failure> {
        let row = sql.query_one("check the tables", HISTORY, &[self.org, self.writer]).await?;
        let (has_rows, knows_this_sink, knows_any_sink): (bool, bool, bool) =
            (column(&row, 0)?, column(&row, 1)?, column(&row, 2)?);
        Ok(has_rows
            && match self.past {
                Past::Unknown => !knows_this_sink,
                Past::SameLineage => !knows_this_sink && knows_any_sink,
                Past::OtherLineage => true,
            })
    }
}

/// Counts the marked rows that aren't deleted. Ends the takeover if there are none, because counting scans the table.
pub(super) async fn remaining_rows(sql: &Sql, org: &str) -> Result<i64, Failure> {
    sql.begin().await?;
    positions::lock(sql, &[Key::Generation(org)]).await?;
    let count = column(&sql.query_one("count another gateway's rows", COUNT, &[org]).await?, 0)?;
    if count == 0 {
        positions::write(sql, &[(Key::Takeover(org), 0)]).await?;
    }
    sql.commit().await?;
    Ok(count)
}

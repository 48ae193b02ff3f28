//! Takes over rows that were written under another lineage: by an earlier cluster, before a restore, or for an
//! earlier organization of the same name.
//!
//! An unrelated cluster's sequences mean nothing here, so their `content_sequence` is set to -1, which any event
//! overwrites. Their content is kept, because it may be the only copy.
//!
//! After a restore, the sequences up to the backup's are this gateway's own, and higher ones mark rows that are newer
//! than its documents. Those rows keep a sequence that is above the backup's and below every new one. So a snapshot
//! doesn't roll them back, and the next change from a device overwrites them. No row needs to be written again, so the
//! sink continues from its cursor. A repair by snapshots would replace the changes that devices have brought since.

use peat_gateway_state::record::raised_at_least;
use tokio_postgres::types::Type;

use super::lookups::Keys;
use super::positions::{self, Key};
use super::sql::{Sql, column};
use crate::lineage::Ancestry;
use crate::sinks::Failure;

/// The value of [`Key::Takeover`] if the only rows from before it are newer than the backup.
pub(super) const AFTER_RESTORE: i64 = -1;

const HISTORY: &str = "
    SELECT EXISTS (SELECT FROM (SELECT FROM {schema}.documents WHERE org_id = $1 ORDER BY app_id, document_id LIMIT 1) own),
           EXISTS (SELECT FROM {schema}.positions WHERE split_part(writer, '/', 1) = split_part($2, '/', 1)),
           EXISTS (SELECT FROM {schema}.positions WHERE sequence > 0)";

/// Returns the next page of rows, and whether each is above `$4`. One transaction for a large table would time out.
const PAGE: &str = "
    SELECT app_id::text, document_id::text, content_sequence > $4::bigint FROM {schema}.documents d
    WHERE org_id = $1 AND (app_id, document_id) > ($2, $3) ORDER BY d.app_id, d.document_id LIMIT 5000";

const MARK: &str = "
    UPDATE {schema}.documents kept SET content_sequence = $4
    FROM unnest((SELECT $2), (SELECT $3)) AS sent (app_id, document_id), {found} AND found.content_sequence > $4";

const COUNT: &str = "
    SELECT count(*) FILTER (WHERE content_sequence < 0),
           count(*) FILTER (WHERE content_sequence > $2::bigint AND content_sequence <= $3::bigint)
    FROM (SELECT content_sequence FROM {schema}.documents WHERE org_id = $1 AND NOT deleted ORDER BY app_id, document_id) own";

/// A restored organization's [`Ancestry`], in the terms of the tables.
#[derive(Clone, Copy, Default)]
pub(super) struct Restored {
    parent: i64,
    family: i64,
    /// The last sequence in the backup.
    head: i64,
    /// A sequence above the backup's, and below this cluster's first.
    ceiling: i64,
}

impl From<Ancestry<'_>> for Restored {
    fn from(Ancestry { parent, family, head }: Ancestry<'_>) -> Self {
        let [parent, family] = [parent, family].map(positions::token);
        Self {
            parent,
            family,
            head: head.cast_signed(),
            ceiling: raised_at_least(head).cast_signed(),
        }
    }
}

/// The numbers of rows from before a takeover that are neither overwritten nor deleted.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Remaining {
    unrelated: i64,
    newer: i64,
}

impl Remaining {
    pub(super) fn warnings(self, schema: &str) -> Vec<String> {
        let Self { unrelated, newer } = self;
        let mut warnings = Vec::new();
        if unrelated > 0 {
            warnings.push(format!(
                "{schema}.documents has rows from an earlier cluster or organization that this gateway hasn't \
                 overwritten: {unrelated}. If they remain after the sink has caught up, `sink verify --repair` marks \
                 them as deleted"
            ));
        }
        if newer > 0 {
            warnings.push(format!(
                "{schema}.documents has rows that are newer than the backup that this gateway was restored from: \
                 {newer}. They are kept until devices send those documents; `sink verify --repair` rolls them back"
            ));
        }
        warnings
    }
}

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
    pub(super) restored: Option<Restored>,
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
            let [owner, retired, family, takeover] = positions::read(
                sql,
                [
                    Key::Lineage(org),
                    Key::Retired(org, lineage),
                    Key::Family(org),
                    Key::Takeover(org),
                ],
            )
            .await?;
            let own_family = (Key::Family(org), self.restored.unwrap_or_default().family);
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
                positions::write(sql, &[(Key::Lineage(org), lineage), own_family]).await?;
                return sql.commit().await;
            }
            let (app, key) = after.clone().unwrap_or_default();
            let related = self.restored.filter(|restored| match owner {
                0 => self.past == Past::OtherLineage,
                _ => owner == restored.parent || family == restored.family,
            });
            let ceiling = related.map_or(-1, |restored| restored.ceiling);
            if let Some(last) = self.mark_page(sql, &app, &key, ceiling).await? {
                after = Some(last);
            } else {
                let mut values = vec![(Key::Lineage(org), lineage), own_family];
                if related.is_none() {
                    let takeover = if after.is_some() { positions::random_token() } else { 0 };
                    values.push((Key::Takeover(org), takeover));
                    values.push((Key::Generation(org), positions::random_token()));
                } else if after.is_some() && takeover == 0 {
                    values.push((Key::Takeover(org), AFTER_RESTORE));
                }
                positions::write(sql, &values).await?;
            }
            sql.commit().await?;
        }
    }

    /// Lowers the sequences in the page after a key to `ceiling`, and returns its last key.
    async fn mark_page(
        &self,
        sql: &Sql,
        app: &str,
        key: &str,
        ceiling: i64,
    ) -> Result<Option<(String, String)>, Failure> {
        let attempt = "mark another gateway's rows";
        let page = sql.query(attempt, PAGE, &[self.org, app, key, &ceiling.to_string()]).await?;
        let mut above = Vec::new();
        for row in &page {
            if column(row, 2)? {
                above.push((column(row, 0)?, column(row, 1)?));
            }
        }
        let keys = Keys::from_iter(above);
        keys.update(sql, attempt, MARK, self.org, &[(&ceiling, Type::INT8)]).await?;
        page.last().map(|last| Ok((column(last, 0)?, column(last, 1)?))).transpose()
    }

    /// Decides whose rows a schema without a recorded lineage has. Either an earlier release wrote them, or `positions`
    /// was emptied.
    async fn finds_foreign_rows(&self, sql: &Sql) -> Result<bool, Failure> {
        let row = sql.query_one("check the tables", HISTORY, &[self.org, self.writer]).await?;
        let has_rows: bool = column(&row, 0)?;
        let knows_this_sink: bool = column(&row, 1)?;
        let knows_any_sink: bool = column(&row, 2)?;
        Ok(has_rows
            && match self.past {
                Past::Unknown => !knows_this_sink,
                Past::SameLineage => !knows_this_sink && knows_any_sink,
                Past::OtherLineage => true,
            })
    }
}

/// Counts the rows that remain. Ends the takeover if there are none, because counting scans the table.
pub(super) async fn remaining_rows(
    sql: &Sql,
    org: &str,
    restored: Option<Restored>,
) -> Result<Remaining, Failure> {
    sql.begin().await?;
    positions::lock(sql, &[Key::Generation(org)]).await?;
    let Restored { head, ceiling, .. } = restored.unwrap_or_default();
    let row = sql
        .query_one(
            "count another gateway's rows",
            COUNT,
            &[org, &head.to_string(), &ceiling.to_string()],
        )
        .await?;
    let count = Remaining { unrelated: column(&row, 0)?, newer: column(&row, 1)? };
    if count == Remaining::default() {
        positions::write(sql, &[(Key::Takeover(org), 0)]).await?;
    }
    sql.commit().await?;
    Ok(count)
}

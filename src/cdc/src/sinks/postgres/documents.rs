//! Writes the table `documents`. A statement receives its rows as one array per column.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::join;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::EventKind;
use tokio_postgres::types::Type;

use super::document_rows::{Event, Row, blocking, load};
use super::locations::{Fields, Usage};
use super::lookups::{Keys, from_document};
use super::sql::{Parameter, Sql, column};
use super::text::Charset;
use crate::sinks::{Delivery, Documents, Failure, FailureClass, Locate};

/// Returns for each document whether its content is older than the sequence.
const OUTDATED: &str = concat!(
    "SELECT ARRAY(
        SELECT sent.sequence > coalesce((SELECT {content_sequence}",
    from_document!("sent.app_id", "sent.document_id"),
    "), 0)
        FROM unnest($2, $3, $4) WITH ORDINALITY AS sent (app_id, document_id, sequence, number) ORDER BY number)"
);

/// Never replaces newer content, unless `$13` is true. Content of the same age is replaced if it was altered. Older
/// rows are also filtered out before the insert, so that constraints and triggers don't see them.
const CONTENTS: &str = concat!(
    "INSERT INTO {schema}.documents AS kept
        (org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content {column})
    SELECT $1, app_id, document_id, sequence, event_id, content_sequence, to_timestamp(modified_ms / 1000),
           content IS NULL, content::jsonb {value}
    FROM unnest($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) AS sent (
        app_id, document_id, sequence, event_id, content_sequence, modified_ms, content, device_id, latitude, longitude,
        located_ms)
    WHERE $13 OR sent.content_sequence >= coalesce((SELECT content_sequence",
    from_document!("sent.app_id", "sent.document_id"),
    "), 0)
    ON CONFLICT (org_id, app_id, document_id) DO UPDATE
    SET (sequence, event_id, content_sequence, modified_at, deleted, content {column}) =
        (excluded.sequence, excluded.event_id, excluded.content_sequence, excluded.modified_at, excluded.deleted, excluded.content
         {update})
    WHERE $13 OR kept.content_sequence < excluded.content_sequence
       OR kept.content_sequence = excluded.content_sequence
          AND ((kept.deleted, kept.content) IS DISTINCT FROM (excluded.deleted, excluded.content) {is_moved})"
);

/// The columns that [`CONTENTS`] may also write, each with its value.
const COLLECTION: [(&str, &str); 1] = [("collection", "split_part(document_id, ':', 1)")];
const LOCATION: [(&str, &str); 4] = [
    ("device_id", "device_id"),
    ("latitude", "latitude"),
    ("longitude", "longitude"),
    ("device_time", "to_timestamp(located_ms / 1000)"),
];
const IS_MOVED: &str = "
    OR (kept.device_id, kept.latitude, kept.longitude, kept.device_time)
       IS DISTINCT FROM (excluded.device_id, excluded.latitude, excluded.longitude, excluded.device_time)";

const NEWEST_EVENTS: &str = "
    UPDATE {schema}.documents kept SET sequence = sent.sequence, event_id = sent.event_id
    FROM unnest((SELECT $2), (SELECT $3), (SELECT $4), (SELECT $5)) AS sent (app_id, document_id, sequence, event_id),
    {found} AND found.sequence < sent.sequence AND sent.sequence <= found.content_sequence";

/// Writes a row again as it is: the given document's, or else any of the organization's.
const REWRITE: &str = concat!(
    "INSERT INTO {schema}.documents
        (org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content)
    SELECT org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content FROM (
        (SELECT *",
    from_document!("$2", "$3"),
    ") UNION ALL (SELECT * FROM {schema}.documents WHERE org_id = $1 ORDER BY app_id, document_id LIMIT 1) LIMIT 1) accepted
    ON CONFLICT (org_id, app_id, document_id) DO UPDATE SET content = excluded.content"
);

const ATTEMPT: &str = "write documents";
const SAVEPOINT: &str = "SAVEPOINT attempt";
const RELEASE: &str = "RELEASE attempt";
const UNDO: &str = "ROLLBACK TO attempt; RELEASE attempt";

/// Writes one batch's documents, in a transaction that excludes the organization's other writers.
pub(super) struct Writer<'w> {
    pub(super) sql: &'w Sql,
    pub(super) org: &'w OrgId,
    pub(super) documents: &'w Documents,
    pub(super) charset: &'w Arc<Charset>,
    /// Whether snapshots and tombstones that arrive out of sequence are repairs by `sink verify`.
    pub(super) accepts_repairs: bool,
    /// Whether the sink can write the column `collection`.
    pub(super) has_collection: bool,
    pub(super) locations: Usage,
    /// Set if `locations` is [`Usage::Written`].
    pub(super) locate: Option<&'w Locate>,
}

/// The rows that a batch writes, one per document.
#[derive(Default)]
pub(super) struct Plan {
    /// Rows with their content.
    ready: Vec<Row>,
    repairs: Vec<(Delivery, Row)>,
    /// Rows whose content is yet to be loaded.
    pending: Vec<(Delivery, Row)>,
    /// All of the above, without content.
    changed: Vec<Row>,
    /// Rows whose content the table already has. With a backlog, a document is loaded once rather than once per batch.
    current: Vec<Row>,
}

impl Writer<'_> {
    /// Decides what to write, and loads the first documents. Changes nothing, so it can run while events are written.
    pub(super) async fn plan(&self, events: &[Event<'_>]) -> Result<Plan, Failure> {
        let mut newest = BTreeMap::new();
        for event in events {
            let known = newest.entry(event.names()).or_insert(event);
            if known.sequence() < event.sequence() {
                *known = event;
            }
        }
        let mut plan = Plan::default();
        let mut patched = vec![];
        for event in newest.into_values() {
            let bare = Row::without_content(event);
            let mut row = bare.clone();
            let Delivery { is_dead_letter, kind, location, .. } = *event.delivery;
            if !row.fill_from(event.delivery, self.charset) {
                patched.push((event, bare));
                continue;
            }
            plan.changed.push(bare);
            row.location = self.locate.map(|_| Fields::new(&event.key, location));
            if self.accepts_repairs && is_dead_letter && kind != EventKind::Change.word() {
                plan.repairs.push((event.delivery.clone(), row));
            } else {
                plan.ready.push(row);
            }
        }
        let outdated = self.outdated(&patched).await?;
        for ((event, row), is_outdated) in patched.into_iter().zip(outdated) {
            if is_outdated {
                plan.changed.push(row.clone());
                plan.pending.push((event.delivery.clone(), row));
            } else {
                plan.current.push(row);
            }
        }
        plan.ready.extend(self.load_next(&mut plan.pending).await?);
        Ok(plan)
    }

    /// Updates the rows, and returns the number of changes.
    pub(super) async fn write(&self, plan: Plan) -> Result<u64, Failure> {
        let Plan { mut ready, repairs, mut pending, changed, mut current } = plan;
        let mut changes = self.repair(repairs).await?;
        loop {
            let (ahead, exact): (Vec<_>, Vec<_>) =
                ready.into_iter().partition(|row| row.content_sequence > row.sequence);
            changes += self.upsert(&exact, false).await?;
            changes += self.write_ahead(&ahead).await?;
            if pending.is_empty() {
                break;
            }
            ready = self.load_next(&mut pending).await?;
        }
        if changes < changed.len() as u64 {
            current.extend(changed);
        }
        Ok(changes + self.write_newest_events(&current).await?)
    }

    /// Returns for each event whether its document's content has to be loaded.
    async fn outdated(&self, patched: &[(&Event<'_>, Row)]) -> Result<Vec<bool>, Failure> {
        if patched.is_empty() {
            return Ok(Vec::new());
        }
        // Another sink may have written this content without its location.
        let content_sequence = match self.locate {
            Some(_) => "CASE WHEN device_id IS NOT NULL THEN content_sequence END",
            None => "content_sequence",
        };
        let query = OUTDATED.replace("{content_sequence}", content_sequence);
        let keys = Keys::from_iter(patched.iter().map(|(event, _)| event.names()));
        let sequences = Vec::from_iter(patched.iter().map(|(event, _)| event.sequence()));
        let org = self.org.as_str();
        let parameters = keys.parameters(&org, &[(&sequences, Type::INT8_ARRAY)]);
        let rows = self.sql.query_typed("read documents", &query, &parameters).await?;
        column(rows.first().ok_or_else(|| Failure::down("the server returned no row"))?, 0)
    }

    async fn load_next(&self, pending: &mut Vec<(Delivery, Row)>) -> Result<Vec<Row>, Failure> {
        if pending.is_empty() {
            return Ok(Vec::new());
        }
        let documents = Arc::clone(self.documents);
        let charset = Arc::clone(self.charset);
        let locate = self.locate.cloned();
        let mut rest = std::mem::take(pending);
        let rows;
        (rows, *pending) =
            blocking(move || Ok((load(&documents, locate.as_ref(), &charset, &mut rest)?, rest)))
                .await?;
        Ok(rows)
    }

    /// Overwrites rows whatever sequence they claim, unless the document has changed since it was compared.
    async fn repair(&self, repairs: Vec<(Delivery, Row)>) -> Result<u64, Failure> {
        if repairs.is_empty() {
            return Ok(0);
        }
        let documents = Arc::clone(self.documents);
        let (current, superseded) = blocking(move || {
            let mut current = Vec::new();
            let mut superseded = Vec::new();
            for (event, row) in repairs {
                match documents(&event.app, &event.document)? {
                    Some(now) if now.sequence > event.sequence => superseded.push(row),
                    _ => current.push(row),
                }
            }
            Ok((current, superseded))
        })
        .await?;
        Ok(self.upsert(&current, true).await? + self.upsert(&superseded, false).await?)
    }

    /// Writes content that is newer than its event, and leaves out the rows that are rejected. The later event that
    /// produced such content is rejected in its turn.
    async fn write_ahead(&self, rows: &[Row]) -> Result<u64, Failure> {
        let mut changes = 0;
        let mut parts = vec![rows];
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            let (saved, written, released) = join!(
                self.sql.script(ATTEMPT, SAVEPOINT),
                self.upsert(part, false),
                self.sql.script(ATTEMPT, RELEASE)
            );
            saved?;
            match written {
                Ok(count) => {
                    released?;
                    changes += count;
                }
                Err(failure) if failure.class == FailureClass::Rejected => {
                    self.sql.script(ATTEMPT, UNDO).await?;
                    match part {
                        // Acknowledging events while the table rejects everything would make the remaining events
                        // look like bad ones.
                        [row] if !self.accepts_old_content(row).await? => return Err(failure),
                        [_] => {}
                        _ => parts.extend(part.chunks(part.len().div_ceil(2))),
                    }
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(changes)
    }

    /// Whether the table still accepts a row that it accepted earlier. Changes nothing.
    async fn accepts_old_content(&self, row: &Row) -> Result<bool, Failure> {
        self.sql.script(ATTEMPT, SAVEPOINT).await?;
        let parameters = [self.org.as_str(), &row.app_id, &row.document_id];
        let rewritten = self.sql.execute(ATTEMPT, REWRITE, &parameters).await;
        self.sql.script(ATTEMPT, UNDO).await?;
        Ok(rewritten.is_ok_and(|count| count > 0))
    }

    /// Records the newest events of documents whose content is at least as new.
    async fn write_newest_events(&self, rows: &[Row]) -> Result<u64, Failure> {
        let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence.cast_signed()));
        let ids = Vec::from_iter(rows.iter().map(|row| &row.event_id));
        let others: [Parameter<'_>; 2] = [(&sequences, Type::INT8_ARRAY), (&ids, Type::TEXT_ARRAY)];
        let keys = Keys::from_iter(rows.iter().map(Row::names));
        keys.update(self.sql, ATTEMPT, NEWEST_EVENTS, self.org.as_str(), &others).await
    }

    async fn upsert(&self, rows: &[Row], is_forced: bool) -> Result<u64, Failure> {
        fn each<'r, T>(rows: &'r [Row], value: impl Fn(&'r Row) -> T) -> Vec<T> {
            rows.iter().map(value).collect()
        }
        if rows.is_empty() {
            return Ok(0);
        }
        let others: [Parameter<'_>; 10] = [
            (&each(rows, |row| row.sequence.cast_signed()), Type::INT8_ARRAY),
            (&each(rows, |row| &row.event_id), Type::TEXT_ARRAY),
            (&each(rows, |row| row.content_sequence.cast_signed()), Type::INT8_ARRAY),
            (&each(rows, |row| row.modified_ms as f64), Type::FLOAT8_ARRAY),
            (&each(rows, |row| row.content.as_ref()), Type::TEXT_ARRAY),
            (&each(rows, |row| Some(&row.location.as_ref()?.device_id)), Type::TEXT_ARRAY),
            (&each(rows, |row| row.location.as_ref()?.latitude), Type::FLOAT8_ARRAY),
            (&each(rows, |row| row.location.as_ref()?.longitude), Type::FLOAT8_ARRAY),
            (
                &each(rows, |row| Some(row.location.as_ref()?.located_ms? as f64)),
                Type::FLOAT8_ARRAY,
            ),
            (&is_forced, Type::BOOL),
        ];
        let keys = Keys::from_iter(rows.iter().map(Row::names));
        let org = self.org.as_str();
        self.sql.execute_typed(ATTEMPT, &self.contents(), &keys.parameters(&org, &others)).await
    }

    /// Returns [`CONTENTS`] with the columns that the sink writes.
    fn contents(&self) -> String {
        let collection = COLLECTION.iter().filter(|_| self.has_collection);
        let location = LOCATION.iter().filter(|_| self.locations != Usage::Unavailable);
        let [mut columns, mut values, mut updates] = [const { String::new() }; 3];
        for (name, value) in collection.chain(location) {
            columns.extend([", ", name]);
            values.extend([", ", value]);
            updates.extend([", excluded.", name]);
        }
        CONTENTS
            .replace("{column}", &columns)
            .replace("{value}", &values)
            .replace("{update}", &updates)
            .replace("{is_moved}", if self.locate.is_some() { IS_MOVED } else { "" })
    }
}

//! Writes the table `documents`. Rows are sent as one JSON array per statement.
//!
//! A snapshot, a tombstone and an event with the `state` payload contain their document. For an event with patches,
//! the gateway's current copy is loaded, which may be ahead of the event.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use peat_gateway_state::ReadError;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::EventKind;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use super::locations::{Fields, Usage};
use super::sql::{Sql, column};
use super::text::Charset;
use crate::sinks::{Delivery, Documents, Failure, FailureClass, Locate};

/// No more documents are loaded for a statement once it reaches this size. The rest are written in the same
/// transaction.
const CONTENT_BYTES_MAX: usize = 4 << 20;

const OUTDATED: &str = "
    SELECT app_id, document_id FROM json_to_recordset($2::json) AS sent (app_id text, document_id text, sequence bigint)
    WHERE sent.sequence > coalesce((
        SELECT content_sequence FROM {schema}.documents kept
        WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, sent.app_id, sent.document_id) {is_located}), 0)";

/// Never replaces newer content, unless `$3` is true. Content of the same age is replaced if it was altered. Older
/// rows are also filtered out before the insert, so that constraints and triggers don't see them.
const CONTENTS: &str = "
    INSERT INTO {schema}.documents AS kept
        (org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content {column})
    SELECT $1, app_id, document_id, sequence, event_id, content_sequence, to_timestamp(modified_ms / 1000),
           content IS NULL, content::jsonb {value}
    FROM json_to_recordset($2::json) AS sent (
        app_id text, document_id text, sequence bigint, event_id text, content_sequence bigint, modified_ms float8,
        content text, device_id text, latitude float8, longitude float8, located_ms float8)
    WHERE $3::boolean OR sent.content_sequence >= coalesce((
        SELECT content_sequence FROM {schema}.documents old
        WHERE (old.org_id, old.app_id, old.document_id) = ($1, sent.app_id, sent.document_id)), 0)
    ON CONFLICT (org_id, app_id, document_id) DO UPDATE
    SET (sequence, event_id, content_sequence, modified_at, deleted, content {column}) =
        (excluded.sequence, excluded.event_id, excluded.content_sequence, excluded.modified_at, excluded.deleted, excluded.content
         {update})
    WHERE $3::boolean OR kept.content_sequence < excluded.content_sequence
       OR kept.content_sequence = excluded.content_sequence
          AND ((kept.deleted, kept.content) IS DISTINCT FROM (excluded.deleted, excluded.content) {is_moved})";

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
    FROM json_to_recordset($2::json) AS sent (app_id text, document_id text, sequence bigint, event_id text)
    WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, sent.app_id, sent.document_id)
      AND kept.sequence < sent.sequence AND sent.sequence <= kept.content_sequence";

/// Writes a row again as it is: the given document's, or else any of the organization's.
const REWRITE: &str = "
    INSERT INTO {schema}.documents
        (org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content)
    SELECT org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content FROM (
        SELECT * FROM {schema}.documents WHERE (org_id, app_id, document_id) = ($1, $2, $3)
        UNION ALL SELECT * FROM {schema}.documents WHERE org_id = $1 LIMIT 1) accepted
    ON CONFLICT (org_id, app_id, document_id) DO UPDATE SET content = excluded.content";

const ATTEMPT: &str = "write documents";
const SAVEPOINT: &str = "SAVEPOINT attempt";
const RELEASE: &str = "RELEASE attempt";
const UNDO: &str = "ROLLBACK TO attempt; RELEASE attempt";

/// An event, with its document's key as it is stored.
pub(super) struct Event<'e> {
    pub(super) delivery: &'e Delivery,
    pub(super) key: String,
}

impl Event<'_> {
    /// Returns the event's sequence as a `bigint`.
    pub(super) fn sequence(&self) -> i64 {
        self.delivery.sequence.cast_signed()
    }

    /// Returns the `app_id` and `document_id` of the document's row.
    pub(super) fn names(&self) -> (&str, &str) {
        (self.delivery.app.as_str(), &self.key)
    }
}

/// A row of `documents`.
#[derive(Clone, Serialize)]
struct Row {
    app_id: String,
    document_id: String,
    sequence: u64,
    event_id: String,
    content_sequence: u64,
    modified_ms: u64,
    /// The content as JSON; `None` if the document is deleted.
    content: Option<String>,
    #[serde(flatten)]
    location: Option<Fields>,
}

/// The parts of an event that may hold its document, as raw JSON so that numbers don't lose precision.
#[derive(Deserialize)]
struct Body<'b> {
    op: Option<&'b str>,
    #[serde(borrow)]
    after: Option<&'b RawValue>,
    #[serde(borrow)]
    patches: Option<&'b RawValue>,
}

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

impl Writer<'_> {
    /// Updates the rows of the events' documents, and returns the number of changes.
    pub(super) async fn write(&self, events: &[Event<'_>]) -> Result<u64, Failure> {
        let mut newest = BTreeMap::new();
        for event in events {
            let known = newest.entry(event.names()).or_insert(event);
            if known.sequence() < event.sequence() {
                *known = event;
            }
        }
        let mut names = vec![];
        let mut complete = vec![];
        let mut repairs = vec![];
        let mut patched = vec![];
        for event in newest.into_values() {
            let mut row = Row::without_content(event);
            names.push(row.clone());
            let Delivery { is_dead_letter, kind, location, .. } = *event.delivery;
            row.location = self.locate.map(|_| Fields::new(&event.key, location));
            if !row.fill_from(event.delivery, self.charset) {
                patched.push((event.delivery.clone(), row));
            } else if self.accepts_repairs && is_dead_letter && kind != EventKind::Change.word() {
                repairs.push((event.delivery.clone(), row));
            } else {
                complete.push(row);
            }
        }
        let mut changes = self.upsert(&complete, false).await?;
        changes += self.repair(repairs).await?;
        changes += self.write_current(patched).await?;
        if changes < names.len() as u64 {
            let parameters = [self.org.as_str(), &json!(names).to_string()];
            changes += self.sql.execute(ATTEMPT, NEWEST_EVENTS, &parameters).await?;
        }
        Ok(changes)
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

    /// Writes the gateway's current copies. With a backlog, each document is loaded once rather than once per batch.
    async fn write_current(&self, mut pending: Vec<(Delivery, Row)>) -> Result<u64, Failure> {
        if pending.is_empty() {
            return Ok(0);
        }
        let names = json!(pending.iter().map(|(_, row)| row).collect::<Vec<_>>()).to_string();
        let mut outdated = BTreeSet::<(String, String)>::new();
        // Another sink may have written this content without its location.
        let is_located = if self.locate.is_some() { "AND kept.device_id IS NOT NULL" } else { "" };
        let query = OUTDATED.replace("{is_located}", is_located);
        for row in self.sql.query("read documents", &query, &[self.org.as_str(), &names]).await? {
            outdated.insert((column(&row, 0)?, column(&row, 1)?));
        }
        pending
            .retain(|(_, row)| outdated.contains(&(row.app_id.clone(), row.document_id.clone())));
        let mut changes = 0;
        while !pending.is_empty() {
            let documents = Arc::clone(self.documents);
            let charset = Arc::clone(self.charset);
            let locate = self.locate.cloned();
            let rows;
            (rows, pending) = blocking(move || {
                Ok((load(&documents, locate.as_ref(), &charset, &mut pending)?, pending))
            })
            .await?;
            let (ahead, exact): (Vec<_>, Vec<_>) =
                rows.into_iter().partition(|row| row.content_sequence > row.sequence);
            changes += self.upsert(&exact, false).await?;
            changes += self.write_ahead(&ahead).await?;
        }
        Ok(changes)
    }

    /// Writes content that is newer than its event, and leaves out the rows that are rejected. The later event that
    /// produced such content is rejected in its turn.
    async fn write_ahead(&self, rows: &[Row]) -> Result<u64, Failure> {
        let mut changes = 0;
        let mut parts = vec![rows];
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            self.sql.script(ATTEMPT, SAVEPOINT).await?;
            match self.upsert(part, false).await {
                Ok(count) => {
                    changes += count;
                    self.sql.script(ATTEMPT, RELEASE).await?;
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

    async fn upsert(&self, rows: &[Row], is_forced: bool) -> Result<u64, Failure> {
        if rows.is_empty() {
            return Ok(0);
        }
        let rows = serde_json::to_string(rows).expect("strings and numbers always serialize");
        let parameters = [self.org.as_str(), &rows, if is_forced { "true" } else { "false" }];
        let collection = COLLECTION.iter().filter(|_| self.has_collection);
        let location = LOCATION.iter().filter(|_| self.locations != Usage::Unavailable);
        let [mut columns, mut values, mut updates] = [const { String::new() }; 3];
        for (name, value) in collection.chain(location) {
            columns.extend([", ", name]);
            values.extend([", ", value]);
            updates.extend([", excluded.", name]);
        }
        let statement = CONTENTS
            .replace("{column}", &columns)
            .replace("{value}", &values)
            .replace("{update}", &updates)
            .replace("{is_moved}", if self.locate.is_some() { IS_MOVED } else { "" });
        self.sql.execute(ATTEMPT, &statement, &parameters).await
    }
}

impl Row {
    fn without_content(event: &Event<'_>) -> Self {
        let Delivery { app, sequence, event_id, observed_at, .. } = event.delivery;
        Self {
            app_id: app.to_string(),
            document_id: event.key.clone(),
            sequence: *sequence,
            event_id: event_id.to_string(),
            content_sequence: *sequence,
            modified_ms: *observed_at,
            content: None,
            location: None,
        }
    }

    /// Takes the content from an event. Returns `false` if the event has only patches.
    fn fill_from(&mut self, event: &Delivery, charset: &Charset) -> bool {
        let content = match serde_json::from_slice(&event.body) {
            _ if event.kind == EventKind::Tombstone.word() => return true,
            Ok(Body { op: Some("delete"), .. }) => return true,
            Ok(Body { op: Some(_), after, .. }) => after,
            Ok(Body { patches, .. }) if event.kind == EventKind::Snapshot.word() => patches,
            _ => return false,
        };
        self.content = Some(charset.json(content.map_or("null", RawValue::get)).into_owned());
        true
    }
}

/// Pops rows from a list and fills in their documents, stopping at [`CONTENT_BYTES_MAX`]. The cost of a document is
/// proportional to the length of its history.
fn load(
    documents: &Documents,
    locate: Option<&Locate>,
    charset: &Charset,
    pending: &mut Vec<(Delivery, Row)>,
) -> Result<Vec<Row>, ReadError> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    while bytes < CONTENT_BYTES_MAX
        && let Some((event, row)) = pending.pop()
    {
        let Some(now) = documents(&event.app, &event.document)? else { continue };
        bytes += now.event.patches.len();
        rows.push(Row {
            content_sequence: now.sequence.max(event.sequence),
            modified_ms: now.event.observed_at,
            content: (now.event.kind != EventKind::Tombstone)
                .then(|| charset.json(&String::from_utf8_lossy(&now.event.patches)).into_owned()),
            location: locate.map(|locate| Fields::new(&row.document_id, locate(&now.event))),
            ..row
        });
    }
    Ok(rows)
}

pub(super) async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, Failure> {
    let failed = |cause: String| Failure::down(format!("could not load a document: {cause}"));
    let result = tokio::task::spawn_blocking(read).await.map_err(|error| failed(error.to_string()));
    result?.map_err(|error| failed(error.to_string()))
}

//! Writes the table `events`: with binary `COPY` if that stores the same rows as `INSERT`, or else with `INSERT`. (ADR 0082)

use serde_json::json;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::copy;
use super::locations::{Fields, Usage};
use super::preparation::Prepared;
use super::sql::{Parameter, Sql};
use super::tables::Added;
use super::text::Charset;
use crate::sinks::{Delivery, Failure};

/// Minimum number of events for `COPY`, which takes three round trips more than `INSERT`.
const COPIED_EVENTS_MIN: usize = 32;
const ATTEMPT: &str = "write events";

/// The columns of the first release.
const COLUMNS: Added = &[
    ("sequence", "bigint"),
    ("event_id", "text"),
    ("org_id", "text"),
    ("app_id", "text"),
    ("document_id", "text"),
    ("document_sequence", "bigint"),
    ("kind", "text"),
    ("change_hash", "text"),
    ("actor_id", "text"),
    ("observed_at", "timestamp with time zone"),
    ("patches", "jsonb"),
];

/// Inserts a JSON array of events, except for an array of sequences.
const INSERT: &str = "
    INSERT INTO {schema}.events ({columns}) SELECT {columns}
    FROM jsonb_to_recordset($1::jsonb) AS sent (
        sequence bigint, event_id text, org_id text, app_id text, document_id text, document_sequence bigint, kind text,
        change_hash text, actor_id text, timestamp_ms float8, patches jsonb,
        received_from text, diverged boolean, versions jsonb, op text, before jsonb, after jsonb,
        device_id text, latitude float8, longitude float8, located_ms float8),
        LATERAL (SELECT to_timestamp(timestamp_ms / 1000) AS observed_at, split_part(document_id, ':', 1) AS collection,
                        to_timestamp(located_ms / 1000) AS device_time) derived
    WHERE NOT sequence = ANY ($2::bigint[])
    ON CONFLICT DO NOTHING";

/// Returns a row if `COPY` suits the table and the batch. It would ignore rules, and read the bytes of one type as another
/// type's. Reading the table locks it, so its definition can't change before the transaction ends.
///
/// A redelivery, or another sink's batch, would make `COPY` fail. Both show in the batch's first or last event.
const MAY_COPY: &str = "
    SELECT FROM pg_class WHERE oid = $1::regclass AND relkind IN ('r', 'p') AND NOT relhasrules AND NOT row_security_active(oid)
    AND $2 <@ ARRAY(SELECT attname || ' ' || format_type(atttypid, NULL) FROM pg_attribute WHERE attrelid = $1::regclass)
                COLLATE \"default\"
    AND NOT EXISTS (SELECT FROM {schema}.events WHERE sequence = $3 AND event_id = $4)
    AND NOT EXISTS (SELECT FROM {schema}.events WHERE sequence = $5 AND event_id = $6)";

/// Why a batch wasn't written.
pub(super) enum Error {
    /// `COPY` failed, and `INSERT` on another connection has to decide whether the events are to blame.
    Copy,
    /// `COPY` took too long, which leaves no time for `INSERT`.
    CopyTimeout(Failure),
    Other(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

/// One batch's rows.
pub(super) struct Rows<'r> {
    pub(super) tables: &'r Prepared,
    pub(super) charset: &'r Charset,
    pub(super) batch: &'r [Delivery],
    /// The sequences that get no row.
    pub(super) left_out: Vec<i64>,
}

impl Rows<'_> {
    /// Writes the rows that the table lacks, and returns their number.
    pub(super) async fn write(&self, sql: &Sql, may_copy: bool) -> Result<u64, Error> {
        if may_copy && let Some(added) = self.copy(sql).await? {
            return Ok(added);
        }
        let statement = INSERT.replace("{columns}", &self.names().join(", "));
        let bodies = self.bodies();
        let parameters: [Parameter<'_>; 2] =
            [(&bodies, Type::TEXT), (&self.left_out, Type::INT8_ARRAY)];
        Ok(sql.execute_typed(ATTEMPT, &statement, &parameters).await?)
    }

    /// Returns `None` if `COPY` doesn't suit.
    async fn copy(&self, sql: &Sql) -> Result<Option<u64>, Error> {
        if self.batch.len() < COPIED_EVENTS_MIN
            || !self.left_out.is_empty()
            || !self.suits_copy(sql).await?
        {
            return Ok(None);
        }
        let names = self.names();
        let Some(data) = copy::encode(self.batch, &names, self.charset) else { return Ok(None) };
        let statement =
            format!("COPY {{schema}}.events ({}) FROM STDIN (FORMAT binary)", names.join(", "));
        let copied = sql.copy(&statement, data).await.map_err(Error::CopyTimeout)?;
        copied.map(Some).map_err(|error| {
            let failure = sql.failure(ATTEMPT, &error);
            if error.code() == Some(&SqlState::QUERY_CANCELED) {
                return Error::CopyTimeout(failure);
            }
            tracing::debug!(%failure, "COPY failed; using INSERT");
            Error::Copy
        })
    }

    async fn suits_copy(&self, sql: &Sql) -> Result<bool, Failure> {
        let [first, .., last] = self.batch else { return Ok(false) };
        let table = format!("{}.events", sql.quoted);
        let columns = Vec::from_iter(self.columns().map(|(name, kind)| format!("{name} {kind}")));
        let sequences = [first, last].map(|event| event.sequence.cast_signed());
        let ids = [first, last].map(|event| event.event_id.to_string());
        let parameters: [Parameter<'_>; 6] = [
            (&table, Type::TEXT),
            (&columns, Type::TEXT_ARRAY),
            (&sequences[0], Type::INT8),
            (&ids[0], Type::TEXT),
            (&sequences[1], Type::INT8),
            (&ids[1], Type::TEXT),
        ];
        Ok(!sql.query_typed(ATTEMPT, MAY_COPY, &parameters).await?.is_empty())
    }

    fn columns(&self) -> impl Iterator<Item = &(&'static str, &'static str)> {
        COLUMNS.iter().chain(&self.tables.added_columns)
    }

    fn names(&self) -> Vec<&'static str> {
        self.columns().map(|(name, _)| *name).collect()
    }

    /// Returns the batch as a JSON array that the database can store.
    fn bodies(&self) -> String {
        let mut array = String::from("[");
        for (index, event) in self.batch.iter().enumerate() {
            if index > 0 {
                array.push(',');
            }
            array.push_str(&self.charset.json(&String::from_utf8_lossy(&event.body)));
            let key = self.charset.key(event.document.as_str());
            if key != event.document.as_str() {
                // `jsonb` keeps the last of two fields with the same name.
                array.pop();
                array += &format!(",\"document_id\":{}}}", json!(key));
            }
            if self.tables.locations == Usage::Written {
                let fields = serde_json::to_string(&Fields::new(&key, event.location))
                    .expect("strings and numbers always serialize");
                array.pop();
                array.extend([",", fields.trim_start_matches('{')]);
            }
        }
        array + "]"
    }
}

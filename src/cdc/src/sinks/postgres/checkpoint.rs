//! What the sink remembers of the tables, in order to notice that they have lost something.
//!
//! A rollback of the whole database lowers the numbers in `positions`. The loss of one table doesn't, so the
//! checkpoint also names a few rows that the sink has seen there, called witnesses.
//!
//! A witness also disappears if someone erases its document or prunes old events, which a repair must not undo. So a
//! missing witness is a loss only if much else went with it, and an operator decides if a `DELETE` could explain that.

use peat_gateway_state::record::CHECKPOINT_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::lookups::{from_document, from_history};
use super::sql::{Sql, column};
use crate::sinks::Failure;

/// Whether the gateway has a document, by the `app_id` and `document_id` of its row.
pub(super) type IsLive<'f> = &'f (dyn Fn(&str, &str) -> bool + Sync);

/// A repair of a document that the gateway doesn't have resets the row's sequences, which isn't a loss.
const PROBE: &str = concat!(
    "SELECT (SELECT CASE WHEN content_sequence = 0 AND deleted THEN 9223372036854775807 ELSE sequence END",
    from_document!("$2", "$3"),
    "), (SELECT CASE WHEN content_sequence = 0 AND deleted THEN 9223372036854775807 ELSE sequence END",
    from_document!("$4", "$5"),
    "), EXISTS (SELECT FROM {schema}.events WHERE sequence = $6::bigint AND event_id = $7),
        $8::regclass::oid::bigint,
        coalesce(pg_relation_filenode($9::regclass)::bigint, 0),
        (SELECT count(*) FROM (
            SELECT FROM {schema}.documents WHERE org_id = $1 ORDER BY app_id, document_id LIMIT 200) counted),
        coalesce((SELECT sequence FROM {schema}.events WHERE sequence > 0 ORDER BY sequence LIMIT 1) - 1, $6::bigint)"
);

const AT_POSITION: &str = concat!(
    "SELECT app_id::text, document_id::text, event_id::text, (extract(epoch FROM observed_at) * 1000)::bigint,
            $3::regclass::oid::bigint
    FROM (SELECT org_id, app_id, document_id, event_id, observed_at FROM {schema}.events WHERE sequence = $2::bigint
          ORDER BY event_id OFFSET 0) e
    WHERE org_id = $1 AND $2::bigint <= (SELECT least(sequence, content_sequence)",
    from_document!("e.app_id", "e.document_id"),
    ") LIMIT 1"
);

const ANY_DOCUMENT: &str = "
    SELECT app_id::text, document_id::text FROM {schema}.documents d
    WHERE org_id = $1 AND content_sequence > 0 AND sequence > 0 ORDER BY d.app_id, d.document_id LIMIT 1";

/// Returns a formation's newest event before a key, or else the row after which to continue in a table that is full of
/// other formations' events.
const PREVIOUS_EVENT: &str = "
    SELECT sequence::bigint, event_id::text, is_own FROM (
        SELECT sequence, event_id, row_number() OVER (ORDER BY sequence DESC, event_id DESC ROWS CURRENT ROW) AS number,
               org_id = $1 AND app_id = $2 AND observed_at <= to_timestamp($3::float8 / 1000) AS is_own
        FROM {schema}.events WHERE sequence > 0 AND (sequence, event_id) < ($4::bigint, $5)
        ORDER BY sequence DESC, event_id DESC OFFSET 0) older
    WHERE is_own OR number = 100000 LIMIT 1";

/// Returns up to two of a formation's documents that have an event after a sequence. A deleted document without any
/// events was erased, and doesn't count.
const AHEAD: &str = concat!(
    "SELECT FROM {schema}.documents d WHERE org_id = $1 AND app_id = $2 AND sequence > $3::bigint
     AND (NOT deleted OR (SELECT true",
    from_history!("d"),
    " LIMIT 1)) ORDER BY document_id LIMIT 2"
);

/// The state of the tables after the sink's latest transaction. See [`super::positions`] for the numbers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) schema: String,
    pub(super) lineage: i64,
    /// The latest takeover that the sink has responded to.
    pub(super) takeover: i64,
    pub(super) generation: i64,
    pub(super) writer: String,
    pub(super) position: i64,
    pub(super) late: i64,
    pub(super) witnesses: Witnesses,
    /// The repair in this round writes no rows of `events` up to this sequence. They weren't lost, so any that are
    /// missing were deleted on purpose.
    #[serde(default)]
    pub(super) events_kept: i64,
}

/// Rows whose absence proves a loss.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Witnesses {
    /// The row of `documents` that was written last, which any older copy of the table lacks.
    pub(super) newest: Option<DocumentWitness>,
    /// An old row of `documents`. A `DELETE` that runs during delivery misses the newest rows.
    pub(super) anchor: Option<DocumentWitness>,
    /// The row of `events` that was written last.
    pub(super) event: Option<EventWitness>,
    /// The file of `documents`, which changes with `TRUNCATE` but not with `DELETE`, and its number of rows, up to 200.
    #[serde(default)]
    pub(super) documents: (i64, i64),
    /// The sequence before the oldest row of `events`.
    #[serde(default)]
    pub(super) pruned: i64,
}

/// A table that has lost rows.
pub(super) struct Incomplete {
    pub(super) table: &'static str,
    /// The sequence up to which `events` has lost nothing; `None` if it has lost nothing at all.
    pub(super) events_through: Option<i64>,
    /// Whether a `DELETE` of some rows explains what is missing.
    pub(super) needs_decision: bool,
}

/// A row of `documents` and a sequence that it has reached.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct DocumentWitness {
    pub(super) app: String,
    /// The key as it is stored.
    pub(super) key: String,
    pub(super) sequence: i64,
}

/// A row of `events`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct EventWitness {
    pub(super) app: String,
    pub(super) sequence: i64,
    pub(super) id: String,
    pub(super) observed_ms: i64,
    /// The table's OID, which changes if the table is recreated or restored from a dump.
    pub(super) table: i64,
    /// Whether the row was deleted on purpose.
    pub(super) is_pruned: bool,
}

/// What the tables hold in place of the witnesses.
pub(super) struct Probe {
    /// The sequence of the row that [`Witnesses::newest`] names.
    pub(super) newest: Option<i64>,
    anchor: Option<i64>,
    pub(super) has_event: bool,
    /// The OID of `events`.
    pub(super) table: i64,
    /// See [`Witnesses::documents`].
    pub(super) documents: (i64, i64),
    pruned: i64,
}

impl Checkpoint {
    /// Whether the sink has written nothing that could be lost.
    pub(super) fn is_empty(&self) -> bool {
        self.position == 0 && self.late == 0
    }

    /// Returns the checkpoint from which a repair of everything starts.
    pub(super) fn emptied(&self) -> Self {
        let Self { schema, lineage, takeover, .. } = self.clone();
        Self { schema, lineage, takeover, events_kept: self.witnesses.pruned, ..Self::default() }
    }

    /// Serializes the checkpoint, without the witnesses whose keys don't fit.
    pub(super) fn encode(mut self) -> Option<String> {
        loop {
            let text = serde_json::to_string(&self).ok()?;
            if text.len() <= CHECKPOINT_BYTES_MAX {
                return Some(text);
            }
            self.witnesses.anchor.take().or_else(|| self.witnesses.newest.take())?;
        }
    }
}

impl EventWitness {
    /// Returns the sequence of the newest event that is left of the witness's formation before it.
    async fn previous(&self, sql: &Sql, org: &str) -> Result<Option<i64>, Failure> {
        let time = self.observed_ms.to_string();
        let mut sequence = self.sequence;
        let mut id = String::new();
        loop {
            let parameters = [org, &self.app, &time, &sequence.to_string(), &id];
            let rows = sql.query("check the tables", PREVIOUS_EVENT, &parameters).await?;
            let Some(row) = rows.first() else { return Ok(None) };
            sequence = column(row, 0)?;
            if column(row, 2)? {
                return Ok(Some(sequence));
            }
            id = column(row, 1)?;
        }
    }
}

impl Witnesses {
    /// Returns witnesses for a position, or `None` unless both tables have the event at that position.
    pub(super) async fn at(sql: &Sql, org: &str, sequence: i64) -> Result<Option<Self>, Failure> {
        let position = sequence.to_string();
        let table = format!("{}.events", sql.quoted);
        let rows = sql.query("check the tables", AT_POSITION, &[org, &position, &table]).await?;
        let Some(row) = rows.first().filter(|_| sequence > 0) else { return Ok(None) };
        let document = DocumentWitness { app: column(row, 0)?, key: column(row, 1)?, sequence };
        let event = EventWitness {
            app: column(row, 0)?,
            sequence,
            id: column(row, 2)?,
            observed_ms: column(row, 3)?,
            table: column(row, 4)?,
            is_pruned: false,
        };
        Ok(Some(Self {
            newest: Some(document.clone()),
            anchor: Some(document),
            event: Some(event),
            ..Self::default()
        }))
    }

    /// Returns witnesses for tables whose latest event is unknown.
    pub(super) async fn any(sql: &Sql, org: &str) -> Result<Self, Failure> {
        let rows = sql.query("check the tables", ANY_DOCUMENT, &[org]).await?;
        let Some(row) = rows.first() else { return Ok(Self::default()) };
        let anchor = DocumentWitness { app: column(row, 0)?, key: column(row, 1)?, sequence: 1 };
        Ok(Self { anchor: Some(anchor), ..Self::default() })
    }

    /// Looks the witnesses up.
    pub(super) async fn probe(&self, sql: &Sql, org: &str) -> Result<Probe, Failure> {
        let newest = self.newest.clone().unwrap_or_default();
        let anchor = self.anchor.clone().unwrap_or_default();
        let event = self.event.clone().unwrap_or_default();
        let sequence = event.sequence.to_string();
        let table = format!("{}.events", sql.quoted);
        let documents = format!("{}.documents", sql.quoted);
        let parameters = [
            org,
            &newest.app,
            &newest.key,
            &anchor.app,
            &anchor.key,
            &sequence,
            &event.id,
            &table,
            &documents,
        ];
        let row = sql.query_one("check the tables", PROBE, &parameters).await?;
        Ok(Probe {
            newest: column(&row, 0)?,
            anchor: column(&row, 1)?,
            has_event: column(&row, 2)?,
            table: column(&row, 3)?,
            documents: (column(&row, 4)?, column(&row, 5)?),
            pruned: column(&row, 6)?,
        })
    }

    /// Returns the table that has lost rows, if any. Records the changes that aren't losses.
    pub(super) async fn incomplete_table(
        &mut self,
        sql: &Sql,
        org: &str,
        probe: &Probe,
        is_live: IsLive<'_>,
    ) -> Result<Option<Incomplete>, Failure> {
        let is_same_table = self.event.as_ref().is_some_and(|event| event.table == probe.table);
        let events_through = self.check_events(sql, org, probe).await?;
        let needs_decision = is_same_table && events_through.is_some();
        let (file, rows) = probe.documents;
        let (known_file, known_rows) = self.documents;
        let is_emptied = rows == 0 || rows * 2 < known_rows;
        let is_replaced = file != known_file && known_rows > 0;
        for (slot, found) in [(&mut self.newest, probe.newest), (&mut self.anchor, probe.anchor)] {
            let Some(witness) = slot.as_ref().filter(|witness| found < Some(witness.sequence))
            else {
                continue;
            };
            if found.is_some() || is_replaced || (is_emptied && is_live(&witness.app, &witness.key))
            {
                let needs_decision =
                    needs_decision || (found.is_none() && !is_replaced && rows > 0);
                return Ok(Some(Incomplete { table: "documents", events_through, needs_decision }));
            }
            *slot = None;
        }
        if self.anchor.is_none() && rows > 0 {
            self.anchor = Self::any(sql, org).await?.anchor;
        }
        self.documents = probe.documents;
        Ok(events_through.map(|_| Incomplete { table: "events", events_through, needs_decision }))
    }

    /// If `events` has lost rows, returns the sequence up to which it hasn't.
    pub(super) async fn check_events(
        &mut self,
        sql: &Sql,
        org: &str,
        probe: &Probe,
    ) -> Result<Option<i64>, Failure> {
        let Some(event) = &mut self.event else { return Ok(None) };
        if !probe.has_event && event.table != probe.table {
            return Ok(Some(self.pruned));
        }
        if !probe.has_event
            && !event.is_pruned
            && let Some(last) = event.previous(sql, org).await?
        {
            let parameters = [org, &event.app, &last.to_string()];
            // If only one document lacks its newest events, that document was erased.
            if sql.query("check the tables", AHEAD, &parameters).await?.len() > 1 {
                return Ok(Some(last));
            }
        }
        event.table = probe.table;
        event.is_pruned = !probe.has_event;
        self.pruned = probe.pruned;
        Ok(None)
    }
}

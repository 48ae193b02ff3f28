//! Finds the documents whose rows in `events` have a gap, for `sink verify`.
//!
//! `documents` can be right while a report over `events` is wrong. But operators also delete old rows, or all rows of one
//! document, on purpose. So only a missing event that follows a remaining one counts, until a snapshot replaces it.

use std::collections::HashMap;

use peat_gateway_state::ids::OrgId;
use tokio_postgres::Row;

use super::lookups::has_history_index;
use super::sql::{Sql, column};
use crate::sinks::{DOCUMENT_GAP_MAX, Failure};

const GAP_MAX: i64 = DOCUMENT_GAP_MAX.cast_signed();

/// Maximum number of rows per statement.
const PAGE_ROWS: usize = 2000;

const PAGE: &str = "
    SELECT sequence, org_id = $1 AND kind IN ('change', 'snapshot', 'tombstone') AND sequence > 0,
           app_id::text, document_id::text, document_sequence, kind = 'change', (date_part('epoch', observed_at) * 1000)::bigint
    FROM {schema}.events e WHERE {range} LIMIT {rows}";
const BY_DOCUMENT: &str = "
    org_id = $1 AND (app_id, document_id, sequence) > ($2, $3, $4::bigint) ORDER BY e.app_id, e.document_id, e.sequence";
/// For an older table, which may have only its primary key. The limit also counts other organizations' rows, so that each
/// statement is short.
const BY_SEQUENCE: &str = "sequence > $4::bigint ORDER BY e.sequence";

/// What `events` has of each document, by `app_id` and `document_id`.
pub(super) type Histories = HashMap<(String, String), History>;

/// A summary of one document's rows.
#[derive(Debug, Default)]
pub(super) struct History {
    last_sequence: i64,
    /// The `document_sequence` that the next change must follow, if it is known.
    position: Option<i64>,
    observed_ms: i64,
    has_gap: bool,
}

#[derive(Clone, Copy)]
struct Event {
    sequence: i64,
    document_sequence: i64,
    is_change: bool,
    observed_ms: i64,
}

impl History {
    /// Whether an event is missing, given the sequence of the document's newest one.
    pub(super) fn lacks_events(&self, newest: i64) -> bool {
        self.has_gap || self.last_sequence < newest
    }

    /// Adds the row with the next higher sequence.
    fn add(&mut self, event: Event) {
        self.last_sequence = event.sequence;
        // An earlier cluster's rows remain between this one's, and number another history.
        let is_older = event.observed_ms < self.observed_ms;
        if !event.is_change {
            self.has_gap = false;
            self.position = None;
        }
        if is_older {
            return;
        }
        if let Some(position) = self.position {
            let step = event.document_sequence.saturating_sub(position);
            self.has_gap |= (2..GAP_MAX).contains(&step);
        }
        self.position = Some(event.document_sequence);
        self.observed_ms = event.observed_ms;
    }
}

/// Reads all of an organization's rows.
pub(super) async fn read(sql: &Sql, org: &OrgId) -> Result<Histories, Failure> {
    let range = if has_history_index(sql).await? { BY_DOCUMENT } else { BY_SEQUENCE };
    let query = PAGE.replace("{range}", range).replace("{rows}", &PAGE_ROWS.to_string());
    let mut histories = Histories::new();
    let mut app = String::new();
    let mut key = String::new();
    let mut sequence = 0_i64;
    loop {
        let parameters = [org.as_str(), &app, &key, &sequence.to_string()];
        let page = sql.read("read events", &query, &parameters).await?;
        let page = whole_sequences(&page)?;
        let Some(last) = page.last() else { return Ok(histories) };
        sequence = column(last, 0)?;
        app = column(last, 2)?;
        key = column(last, 3)?;
        for row in page {
            // The tombstone with which a repair deletes an extra document has sequence 0, and belongs to no history.
            if column(row, 1)? {
                let event = Event {
                    sequence: column(row, 0)?,
                    document_sequence: column(row, 4)?,
                    is_change: column(row, 5)?,
                    observed_ms: column(row, 6)?,
                };
                histories.entry((column(row, 2)?, column(row, 3)?)).or_default().add(event);
            }
        }
    }
}

/// Leaves the last sequence of a full page to the next one, because further rows may have it too.
fn whole_sequences(page: &[Row]) -> Result<&[Row], Failure> {
    let Some(last) = page.last().filter(|_| page.len() == PAGE_ROWS) else { return Ok(page) };
    let sequence: i64 = column(last, 0)?;
    let end = page.iter().rposition(|row| column::<i64>(row, 0).is_ok_and(|own| own != sequence));
    Ok(end.map_or(page, |end| &page[..=end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row is a document sequence and a time. A negative sequence stands for a snapshot.
    fn has_gap(rows: &[(i64, i64)]) -> bool {
        let mut history = History::default();
        for (&(number, observed_ms), sequence) in rows.iter().zip(1..) {
            let is_change = number > 0;
            history.add(Event {
                sequence,
                document_sequence: number.abs(),
                is_change,
                observed_ms,
            });
        }
        history.lacks_events(0)
    }

    #[test]
    fn only_a_missing_event_after_a_remaining_one_is_a_gap() {
        for kept in 1..64_u32 {
            let numbers = Vec::from_iter((1..=6).filter(|number| kept & (1 << (number - 1)) != 0));
            let mut rows = Vec::from_iter(numbers.iter().map(|&number| (number, 10 + number)));
            let expected = numbers.windows(2).any(|pair| pair[1] - pair[0] > 1);
            assert_eq!(has_gap(&rows), expected, "{numbers:?}");

            let with_earlier_cluster = rows.iter().flat_map(|&row| [row, (50 + row.0, row.0)]);
            assert_eq!(has_gap(&Vec::from_iter(with_earlier_cluster)), expected, "{numbers:?}");
            rows.push((1_800_000_000_000_000, 20));
            assert_eq!(has_gap(&rows), expected, "a restore after {numbers:?}");
            rows.push((-1_800_000_000_000_009, 21));
            assert!(!has_gap(&rows), "a snapshot after {numbers:?}");
        }
    }
}

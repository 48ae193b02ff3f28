//! Finds the documents whose rows in `events` have a gap, for `sink verify`.
//!
//! `documents` can be right while a report over `events` is wrong. But operators also delete old rows, or all rows of one
//! document, on purpose. So only a missing event that follows a remaining one counts, until a snapshot replaces it.

use std::collections::HashMap;

use peat_gateway_state::ids::OrgId;

use super::sql::{Sql, column};
use crate::sinks::{DOCUMENT_GAP_MAX, Failure};

const GAP_MAX: i64 = DOCUMENT_GAP_MAX.cast_signed();

/// Pages by the primary key, because an older table may have no other index. The limit also counts other organizations'
/// rows, so that each statement is short.
const PAGE: &str = "
    SELECT sequence, event_id::text, org_id = $1 AND kind IN ('change', 'snapshot', 'tombstone'),
           app_id::text, document_id::text, document_sequence, kind = 'change',
           (extract(epoch FROM observed_at) * 1000)::bigint
    FROM {schema}.events e WHERE (sequence, event_id) > ($2::bigint, $3)
    ORDER BY e.sequence, e.event_id LIMIT 10000";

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
    let mut histories = Histories::new();
    // The tombstone with which a repair deletes an extra document has sequence 0, and belongs to no history.
    let mut sequence = 1_i64;
    let mut event_id = String::new();
    loop {
        let after = sequence.to_string();
        let page = sql.query("read events", PAGE, &[org.as_str(), &after, &event_id]).await?;
        let Some(last) = page.last() else { return Ok(histories) };
        sequence = column(last, 0)?;
        event_id = column(last, 1)?;
        for row in &page {
            if column(row, 2)? {
                let event = Event {
                    sequence: column(row, 0)?,
                    document_sequence: column(row, 5)?,
                    is_change: column(row, 6)?,
                    observed_ms: column(row, 7)?,
                };
                histories.entry((column(row, 3)?, column(row, 4)?)).or_default().add(event);
            }
        }
    }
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

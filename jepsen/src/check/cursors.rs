//! Checks that a cursor moves backward only in a recorded repair, and never advances past what its sink has
//! acknowledged.

use std::collections::{BTreeMap, HashMap};

use super::Finding;
use super::repairs::Repairs;
use crate::history::{CursorSeen, Event, Payload};

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("cursors", "cursor reads");
    let mut newest: BTreeMap<&str, (&CursorSeen, u64)> = BTreeMap::new();
    // The sequence numbers that each live sink has acknowledged, including the contiguous prefix.
    let mut acknowledged: HashMap<&str, Acknowledged> = HashMap::new();
    let mut repairs: HashMap<&str, Repairs<'_>> = HashMap::new();
    for event in events {
        match &event.what {
            Payload::Delivery(delivery) if delivery.live => {
                let sink = acknowledged.entry(&delivery.sink).or_default();
                if delivery.acknowledged {
                    sink.add(delivery.sequence);
                }
            }
            Payload::Cursor(cursor) => {
                finding.checked += 1;
                if let Some((before, seen)) = newest.get(cursor.sink.as_str())
                    && before.log <= cursor.log
                {
                    let repairs = repairs.entry(&cursor.sink);
                    let repairs = repairs.or_insert_with(|| Repairs::of(&cursor.sink, events));
                    check_regression(before, cursor, repairs, &[*seen, event.index], &mut finding);
                }
                if newest.get(cursor.sink.as_str()).is_none_or(|(b, _)| b.log <= cursor.log) {
                    newest.insert(&cursor.sink, (cursor, event.index));
                }
                if let Some(sink) = acknowledged.get(cursor.sink.as_str()) {
                    passed(sink, cursor, event.index, &mut finding);
                }
            }
            _ => {}
        }
    }
    finding.unknown_if_empty()
}

fn check_regression(
    before: &CursorSeen,
    now: &CursorSeen,
    repairs: &mut Repairs<'_>,
    events: &[u64],
    finding: &mut Finding,
) {
    if now.acknowledged < before.acknowledged
        && !repairs.take_rewind((before.log, before.acknowledged), (now.log, now.acknowledged))
    {
        let message = format!(
            "the cursor of {} went from {} at index {} back to {} at {}",
            now.sink, before.acknowledged, before.log, now.acknowledged, now.log
        );
        finding.violation(message, events);
    }
    if now.epoch < before.epoch {
        let message = format!(
            "the cursor of {} was written in epoch {} after epoch {}",
            now.sink, now.epoch, before.epoch
        );
        finding.violation(message, events);
    }
}

fn passed(sink: &Acknowledged, cursor: &CursorSeen, event: u64, finding: &mut Finding) {
    let missing =
        (cursor.acknowledged > sink.contiguous).then_some(sink.contiguous + 1).or_else(|| {
            let ahead = cursor.ahead.iter().flat_map(|(from, to)| *from..=*to);
            ahead.into_iter().find(|sequence| !sink.has(*sequence))
        });
    if let Some(missing) = missing {
        let message = format!(
            "the cursor of {} is at {} {:?}, but event {missing} was never acknowledged: it would be lost",
            cursor.sink, cursor.acknowledged, cursor.ahead
        );
        finding.violation(message, &[event]);
    }
}

/// Sequence numbers that a sink has acknowledged.
#[derive(Default)]
struct Acknowledged {
    /// Every sequence up to and including this one is acknowledged.
    contiguous: u64,
    /// Acknowledged sequences beyond the first gap.
    above: std::collections::BTreeSet<u64>,
}

impl Acknowledged {
    fn add(&mut self, sequence: u64) {
        if sequence <= self.contiguous {
            return;
        }
        self.above.insert(sequence);
        while self.above.remove(&(self.contiguous + 1)) {
            self.contiguous += 1;
        }
    }

    fn has(&self, sequence: u64) -> bool {
        sequence <= self.contiguous || self.above.contains(&sequence)
    }
}

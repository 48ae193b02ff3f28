//! Compares what a device has written with what is in the file sink.
//!
//! Each write has a number, and a sink receives a document's changes in order. A number that the sink lacks is therefore
//! *waiting* until a later one is there, and *lost* from then on.

use std::fmt::{self, Display};
use std::iter::Sum;
use std::ops::Range;

use serde_json::Value;

use super::roster::index_of;
use crate::names::{COLLECTION, FORMATION};

/// One device's writes, in all runs.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    written: u64,
    /// The highest number in the sink.
    newest: u64,
    /// The lower numbers that aren't in the sink.
    gaps: Vec<Range<u64>>,
}

/// Numbers of writes. Each written one is in exactly one of the other three.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) written: u64,
    pub(crate) delivered: u64,
    pub(crate) waiting: u64,
    pub(crate) lost: u64,
}

impl Ledger {
    /// Records that the device has made all writes up to this one.
    pub(super) fn record_written(&mut self, number: u64) {
        self.written = self.written.max(number);
    }

    /// Records that a write is in the sink. A duplicate changes nothing.
    pub(super) fn record_delivered(&mut self, number: u64) {
        // A device that was killed may not have saved its last write.
        self.record_written(number);
        if number > self.newest {
            self.gaps.push(self.newest + 1..number);
            self.newest = number;
        } else if let Some(gap) = self.gaps.iter_mut().find(|gap| gap.contains(&number)) {
            let rest = number + 1..gap.end;
            gap.end = number;
            self.gaps.push(rest);
        }
        self.gaps.retain(|gap| !gap.is_empty());
    }

    pub(super) fn tally(&self) -> Tally {
        let lost = self.gaps.iter().map(|gap| gap.end - gap.start).sum();
        let waiting = self.written - self.newest;
        Tally { written: self.written, delivered: self.newest - lost, waiting, lost }
    }
}

/// A write that has reached the sink.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) device: usize,
    pub(super) number: u64,
}

/// Returns the write that a line of the sink delivers, if any.
pub(super) fn delivery(line: &str) -> Option<Delivery> {
    let event: Value = serde_json::from_str(line).ok()?;
    let (collection, name) = event["document_id"].as_str()?.split_once(':')?;
    if event["app_id"] != FORMATION || collection != COLLECTION {
        return None;
    }
    let patched = || {
        let patches = event["patches"].as_array()?;
        patches.iter().rfind(|patch| patch["path"][0] == "sequence")?["value"].as_u64()
    };
    // A new history starts with a snapshot, and the user may have switched the sink to the `state` payload.
    let whole = ["patches", "after"].iter().find_map(|field| event[field]["sequence"].as_u64());
    Some(Delivery { device: index_of(name)?, number: whole.or_else(patched)? })
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(tallies: I) -> Self {
        tallies.fold(Self::default(), |sum, one| Self {
            written: sum.written + one.written,
            delivered: sum.delivered + one.delivered,
            waiting: sum.waiting + one.waiting,
            lost: sum.lost + one.lost,
        })
    }
}

impl Display for Tally {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { written, delivered, waiting, lost } = self;
        write!(
            formatter,
            "written {written}, delivered {delivered}, waiting {waiting}, lost {lost}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_write_is_lost_until_it_arrives_and_a_duplicate_counts_once() {
        let mut ledger = Ledger::default();
        ledger.record_written(9);
        let mut deliver = |numbers: &[u64]| {
            numbers.iter().for_each(|number| ledger.record_delivered(*number));
            ledger.tally().to_string()
        };
        assert_eq!(deliver(&[1, 2, 2, 1]), "written 9, delivered 2, waiting 7, lost 0");
        assert_eq!(deliver(&[6]), "written 9, delivered 3, waiting 3, lost 3");
        assert_eq!(deliver(&[4, 4]), "written 9, delivered 4, waiting 3, lost 2");
        assert_eq!(deliver(&[3, 5, 7, 8, 9, 10]), "written 10, delivered 10, waiting 0, lost 0");
    }

    #[test]
    fn only_the_events_of_the_fleet_are_deliveries() {
        let line = r#"{"app_id":"field","document_id":"units:truck-2","sequence":99,
            "patches":[{"path":["lat"],"value":48},{"path":["sequence"],"value":7}]}"#;
        assert_eq!(delivery(line), Some(Delivery { device: 1, number: 7 }));
        let state = r#"{"app_id":"field","document_id":"units:truck-1","after":{"sequence":3}}"#;
        assert_eq!(delivery(state), Some(Delivery { device: 0, number: 3 }));
        assert_eq!(
            delivery(&state.replace("after", "patches")),
            Some(Delivery { device: 0, number: 3 })
        );
        for (from, to) in [("field", "other"), ("units", "tracks"), ("truck-2", "x"), ("]}", "")] {
            assert_eq!(delivery(&line.replace(from, to)), None, "{to}");
        }
    }
}

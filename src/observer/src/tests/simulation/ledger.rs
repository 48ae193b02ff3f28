//! Follows every write from its device to the journal. It knows nothing of how the gateway decides.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use automerge::ChangeHash;
use peat_gateway_api_types::CompletenessStatus;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::Document;

use super::report::{LATE_TIME, MISSED_TIME, Report};

/// A write that the journal lacks, together with all later ones of its document.
struct Write {
    number: u64,
    is_deletion: bool,
    /// Whether it fell into the cooldown that a list had started.
    follows_list: bool,
    /// How long a connected device has held it, and for how much of that the formation was `complete`.
    waited: Duration,
    hidden: Duration,
}

impl Write {
    fn new(number: u64) -> Self {
        Self {
            number,
            is_deletion: false,
            follows_list: false,
            waited: Duration::ZERO,
            hidden: Duration::ZERO,
        }
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) report: Report,
    last_number: u64,
    numbers: BTreeMap<Hash32, u64>,
    pending: BTreeMap<String, VecDeque<Write>>,
    /// The newest write of each document that the gateway has shown.
    shown: BTreeMap<String, u64>,
    /// All writes that it has shown.
    seen: BTreeSet<u64>,
    status: Option<CompletenessStatus>,
}

impl Ledger {
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn record_write(
        &mut self,
        key: &str,
        number: u64,
        heads: &[ChangeHash],
        follows_list: bool,
    ) {
        self.numbers.extend(heads.iter().map(|head| (Hash32(head.0), number)));
        self.add(key, Write { follows_list, ..Write::new(number) });
    }

    pub(super) fn record_deletion(&mut self, key: &str, number: u64) {
        self.add(key, Write { is_deletion: true, ..Write::new(number) });
    }

    fn add(&mut self, key: &str, write: Write) {
        self.report.writes += 1;
        self.pending.entry(key.to_owned()).or_default().push_back(write);
    }

    /// Stops waiting for the writes of a document that no device has any more.
    pub(super) fn forget(&mut self, key: &str) {
        self.pending.remove(key);
    }

    /// Compares a document's writes with what the journal has of it.
    pub(super) fn record_stored(&mut self, key: &str, stored: Option<&Document>) {
        let current = stored.filter(|document| !document.deleted);
        let heads = current.iter().flat_map(|document| &document.heads);
        let number = heads.map(|head| self.numbers[head]).max().unwrap_or(0);
        if let Some(document) = current {
            let shown = self.shown.entry(key.to_owned()).or_default();
            let is_new = self.seen.insert(number);
            if number < *shown && document.divergence.is_none() {
                assert!(is_new, "{key} went back from write {shown} to {number} (INV-12)");
                self.report.overtaken += 1;
                // The later write has to arrive again.
                self.pending.entry(key.to_owned()).or_default().push_front(Write::new(*shown));
            }
            *shown = number.max(*shown);
        }
        let Some(writes) = self.pending.get_mut(key) else { return };
        let is_deleted = current.is_none() && writes.back().is_some_and(|last| last.is_deletion);
        while writes.pop_front_if(|write| is_deleted || write.number <= number).is_some() {}
        if writes.is_empty() {
            self.pending.remove(key);
        }
    }

    /// Records that `elapsed` has passed. `held` returns the newest write of a document that a connected device has.
    pub(super) fn record_wait(
        &mut self,
        elapsed: Duration,
        status: CompletenessStatus,
        held: impl Fn(&str) -> u64,
    ) {
        let report = &mut self.report;
        for (key, writes) in &mut self.pending {
            let newest = held(key);
            for write in writes.iter_mut().take_while(|write| write.number <= newest) {
                write.waited += elapsed;
                report.wait_max = report.wait_max.max(write.waited);
                if status == CompletenessStatus::Complete {
                    let before = write.hidden;
                    write.hidden += elapsed;
                    let has_passed = |limit| before <= limit && limit < write.hidden;
                    report.late += u64::from(has_passed(LATE_TIME));
                    let is_missed = has_passed(MISSED_TIME);
                    report.missed += u64::from(is_missed);
                    report.missed_after_list += u64::from(is_missed && write.follows_list);
                    report.hidden_max = report.hidden_max.max(write.hidden);
                }
            }
        }
    }

    /// Records the formation's status during `elapsed`.
    pub(super) fn record_status(&mut self, elapsed: Duration, status: CompletenessStatus) {
        let before = self.status.replace(status);
        self.report.status_changes += u64::from(before.is_some_and(|before| before != status));
        self.report.measured += elapsed;
        if status == CompletenessStatus::Complete {
            self.report.complete += elapsed;
        }
    }

    /// Returns the documents with a write that the journal lacks.
    pub(super) fn pending(&self) -> impl Iterator<Item = &str> {
        self.pending.keys().map(String::as_str)
    }
}

//! Reports the diverged documents whose current version no connected device holds, while one holds another. (INV-12)
//!
//! The rule keeps a version that it can't prove to be older. Without this report, the formation would be complete while
//! it shows what every device in reach contradicts.

use std::collections::{BTreeMap, HashSet};
use std::time::Instant;

use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::record::DeletionReason;

use super::undecided::DECISION_DELAY;
use crate::device::timing::REORDER_WINDOW;
use crate::document::replica::Replica;
use crate::document::rule::Position;
use crate::journal::Journal;
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::observation::Observation;

/// Estimated memory of an entry, with a key of typical length.
const ENTRY_BYTES: usize = 256;

/// A diverged document.
#[derive(Default)]
struct Diverged {
    /// The recorded holders of the current version.
    holders: Vec<PublicKey>,
    /// Whether the document is erased, so that its alternatives are withheld.
    is_erased: bool,
    /// Since when only alternatives have had a connected holder.
    stale_since: Option<Instant>,
}

/// One formation's diverged documents, as far as this leader has loaded them. The quota bounds their number.
pub(crate) struct StaleDocuments {
    diverged: BTreeMap<DocumentKey, Diverged>,
    /// `None` while nothing is diverged or reported.
    due: Option<Instant>,
    charge: Charge,
}

impl StaleDocuments {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self { diverged: BTreeMap::new(), due: None, charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Records a document's versions after a message or a review.
    pub(crate) fn record(&mut self, document: &DocumentKey, replica: &Replica, now: Instant) {
        if replica.is_diverged() {
            let diverged = self.diverged.entry(document.clone()).or_default();
            diverged.holders.clone_from(&replica.versions.holders);
            diverged.is_erased =
                replica.deletion().is_some_and(|one| one.reason == DeletionReason::Erased);
            self.due.get_or_insert(now);
        } else {
            self.diverged.remove(document);
        }
    }

    pub(super) fn diverged(&self) -> impl Iterator<Item = &DocumentKey> {
        self.diverged.keys()
    }

    /// Returns when [`Observation::report_stale`] has work.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }
}

impl<J: Journal> Observation<J> {
    /// Updates the formation's gaps for stale documents, if that is due.
    pub(in crate::observation) fn report_stale(&mut self) {
        if self.stale.due.is_none_or(|due| self.now.instant < due) {
            return;
        }
        let mut connected = HashSet::new();
        let mut checking = HashSet::new();
        for (link, device) in self.links.open() {
            connected.insert(device);
            checking.extend(self.devices.is_checking(link).then_some(device));
        }
        let mut stale = Vec::new();
        for (document, Diverged { holders, is_erased, stale_since }) in &mut self.stale.diverged {
            let holder = |position| {
                self.device_versions.at(document, position).find(|one| connected.contains(one))
            };
            // A new leader learns only from a device's check that it still holds the version.
            let is_held = holders.iter().any(|one| checking.contains(one))
                || holder(Position::Current).is_some();
            let dissenter = holder(Position::Alternative).filter(|_| !is_held);
            *stale_since = dissenter.map(|_| stale_since.unwrap_or(self.now.instant));
            if stale_since.is_some_and(|since| self.now.instant >= since + DECISION_DELAY) {
                stale.extend(dissenter.map(|device| (document.as_str(), device, *is_erased)));
            }
        }
        self.metrics.gaps.of(&self.store.org, &self.store.app).record_stale(stale);
        self.stale.due =
            (!self.stale.diverged.is_empty()).then(|| self.now.instant + 2 * REORDER_WINDOW);
        self.stale.charge.set(self.stale.diverged.len() * ENTRY_BYTES);
    }
}

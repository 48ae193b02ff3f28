//! Which documents the devices hold, for the policy that expires those that none does. (ADR 0062)
//!
//! Only a finished check shows that a device lacks a document. A device without one may hold anything.

use std::collections::HashSet;

use peat_gateway_state::ids::{DocumentKey, PublicKey};

use super::check::position_of;
use super::schedule::Need;
use super::{Devices, Tracker};
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;

/// Time between the checks that find dropped documents, on a local network and on other links, in ms. Like all
/// background work, they also wait for their share of the link.
const CHECK_INTERVAL_MS: (u64, u64) = (30_000, 900_000);
/// Estimated memory of a position in a set.
const POSITION_BYTES: usize = 16;

/// The positions of one device's documents.
pub(super) struct Held {
    /// Whether any policy needs them.
    pub(super) is_tracked: bool,
    /// `None` until a check has finished.
    positions: Option<HashSet<u64>>,
    has_news: bool,
    charge: Charge,
}

impl Held {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            is_tracked: false,
            positions: None,
            has_news: false,
            charge: budget.charge(Usage::SyncState, 0),
        }
    }

    /// Records the result of a check.
    pub(super) fn set(&mut self, positions: Option<HashSet<u64>>) {
        self.charge.set(positions.as_ref().map_or(0, HashSet::len) * POSITION_BYTES);
        (self.positions, self.has_news) = (positions, true);
    }
}

impl Devices {
    /// Starts over, because the policies have changed.
    pub(crate) fn track_held(&mut self, is_tracked: bool) {
        self.tracks_held = is_tracked;
        for tracker in self.trackers.values_mut() {
            tracker.held.is_tracked = is_tracked;
            tracker.held.set(None);
        }
    }

    /// Records that a link's device has mentioned a document.
    pub(crate) fn record_held(&mut self, link: LinkId, document: &DocumentKey) {
        if let Some(Held { positions: Some(positions), charge, .. }) =
            self.of(link).map(|tracker| &mut tracker.held)
            && positions.insert(position_of(document))
        {
            charge.add(POSITION_BYTES);
        }
    }

    /// Schedules the checks that are due at a Unix time in ms. Returns whether any has finished since the last call.
    pub(crate) fn refresh_held(&mut self, now: u64) -> bool {
        let mut has_news = false;
        for tracker in self.trackers.values_mut() {
            has_news |= std::mem::take(&mut tracker.held.has_news);
            let interval =
                if tracker.meter.is_local() { CHECK_INTERVAL_MS.0 } else { CHECK_INTERVAL_MS.1 };
            let is_due = tracker.held.positions.is_none()
                || tracker.account.report.checked_at.is_none_or(|at| now >= at + interval);
            if is_due && tracker.primary().is_some() && tracker.checker.cause().is_none() {
                tracker.checker.schedule.raise(Need::Precaution);
            }
        }
        has_news
    }

    /// Returns the positions of the documents that the devices hold; `None` if some device hasn't been checked. Devices
    /// that were last heard before `since` (Unix ms) don't count.
    pub(crate) fn held_since(&self, since: u64) -> Option<HashSet<u64>> {
        self.present(since).try_fold(HashSet::new(), |mut all, tracker| {
            all.extend(tracker.held.positions.as_ref()?);
            Some(all)
        })
    }

    /// Like [`Devices::held_since`], for one document.
    pub(crate) fn is_held(&self, position: u64, since: u64) -> Option<bool> {
        self.present(since).try_fold(false, |is_held, one| {
            Some(one.held.positions.as_ref()?.contains(&position) || is_held)
        })
    }

    /// Whether a device was connected at or after a Unix time in ms.
    pub(crate) fn was_heard(&self, device: &PublicKey, since: u64) -> bool {
        self.trackers.get(device).is_some_and(|tracker| self.is_present(tracker, since))
    }

    fn present(&self, since: u64) -> impl Iterator<Item = &Tracker> {
        self.trackers.values().filter(move |tracker| self.is_present(tracker, since))
    }

    /// The gateway's own downtime isn't a device's absence, so nobody counts as absent for longer than it has watched.
    fn is_present(&self, tracker: &Tracker, since: u64) -> bool {
        let was_connected = tracker.awaited_until.is_some();
        !tracker.links.is_empty()
            || tracker.account.heard_at >= since
            || was_connected && self.started_at >= since
    }

    /// Has every device checked, because the gateway may have declined what they hold.
    pub(crate) fn check_all(&mut self) {
        self.trackers.values_mut().for_each(|tracker| tracker.checker.schedule.raise(Need::Owed));
    }

    /// Whether [`Devices::take_vanished`] has a result.
    pub(crate) fn has_vanished(&self) -> bool {
        !self.vanished.is_empty()
    }

    /// Takes a document that was outstanding on a device, and that the device turned out not to have.
    pub(crate) fn take_vanished(&mut self) -> Option<(PublicKey, DocumentKey)> {
        self.vanished.pop()
    }
}

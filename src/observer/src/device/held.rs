//! Which documents the devices hold, for the policy that expires those that none does. (ADR 0062)
//!
//! Only a finished check shows that a device lacks a document, for which its keys suffice. A device without one may hold
//! anything.

use std::collections::HashSet;
use std::time::Instant;

use peat_gateway_state::ids::{DocumentKey, PublicKey};

use super::check::position_of;
use super::positions::{Held, POSITION_BYTES};
use super::{Devices, Tracker};
use crate::reply::LinkId;

/// Minimum time between two comparisons of keys, in ms, unless the link is local and the device supports fingerprints.
const SLOW_INTERVAL_MS: u64 = 900_000;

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
        if let Some(Held { positions: Some(positions), digest, charge, .. }) =
            self.of(link).map(|tracker| &mut tracker.held)
            && positions.insert(position_of(document))
        {
            charge.add(POSITION_BYTES);
            *digest = None;
        }
    }

    /// Schedules the checks that are due at a Unix time in ms. Returns whether any has finished since the last call.
    pub(crate) fn refresh_held(&mut self, now: u64) -> bool {
        let mut has_news = false;
        for tracker in self.trackers.values_mut() {
            has_news |= std::mem::take(&mut tracker.held.has_news);
            let mut interval = tracker.checker.schedule.interval().as_millis() as u64;
            if !tracker.meter.is_local() || !tracker.checker.compares_fingerprints() {
                interval = interval.max(SLOW_INTERVAL_MS);
            }
            let is_due =
                tracker.held.positions.is_none() || now >= tracker.held.checked_at + interval;
            tracker.held.is_due = is_due && tracker.primary().is_some();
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
        let mut keys = self.identities.former(*device).chain([*device]);
        keys.any(|key| self.trackers.get(&key).is_some_and(|one| self.is_present(one, since)))
    }

    fn present(&self, since: u64) -> impl Iterator<Item = &Tracker> {
        self.trackers.values().filter(move |tracker| self.is_present(tracker, since))
    }

    /// The gateway's own downtime isn't a device's absence, so nobody counts as absent for longer than it has watched.
    fn is_present(&self, tracker: &Tracker, since: u64) -> bool {
        let was_connected = tracker.awaited_until.is_some();
        !tracker.links.is_empty()
            || tracker.account.heard_at >= since
            || (was_connected && self.started_at >= since)
    }

    /// Has every connected device checked, because the gateway may have declined what they hold.
    pub(crate) fn check_all(&mut self, now: Instant) {
        let connected = self.trackers.values_mut().filter(|tracker| !tracker.links.is_empty());
        connected.for_each(|tracker| tracker.doubts.add_probable_loss(now, 1));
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

//! When the gateway stops waiting for a device's outstanding documents.

use std::time::Instant;

use peat_gateway_state::ids::PublicKey;

use super::{DeviceSummary, Devices};

impl Devices {
    /// Gives up on a disconnected device's outstanding documents.
    pub(crate) fn dismiss(&mut self, key: &PublicKey) {
        if let Some(tracker) = self.trackers.get_mut(key).filter(|tracker| tracker.links.is_empty())
        {
            tracker.outstanding.clear();
            tracker.doubts.dismiss();
            tracker.checker.abandon();
            tracker.held.set(Some(Default::default()));
        }
    }

    /// Like [`Devices::dismiss`] for a revoked device, whose report keeps what it has never delivered.
    pub(crate) fn abandon(&mut self, key: &PublicKey, now: Instant) {
        if let Some(tracker) = self.trackers.get_mut(key).filter(|tracker| tracker.links.is_empty())
        {
            let DeviceSummary { outstanding, report, .. } = tracker.summary(now);
            if outstanding > 0 {
                tracker.account.report.undelivered = Some(outstanding);
                tracker.account.report.outstanding_sample = report.outstanding_sample;
            }
        }
        self.dismiss(key);
    }

    /// Dismisses the former keys of the devices that have kept their documents, and have been checked since.
    pub(super) fn dismiss_former_keys(&mut self) {
        let is_covered = |key: &PublicKey| {
            let holder = self.identities.holder(*key);
            let checked_at =
                self.trackers.get(&holder).and_then(|one| one.account.report.checked_at);
            holder != *key
                && self.trackers.get(key).is_some_and(|one| checked_at > Some(one.account.heard_at))
        };
        for key in self.absent.iter().copied().filter(is_covered).collect::<Vec<_>>() {
            self.dismiss(&key);
            self.trackers.entry(key).and_modify(|tracker| tracker.awaited_until = None);
        }
    }
}

//! The outstanding documents that wait for room in their formation's quota.

use std::time::Instant;

use peat_gateway_state::ids::DocumentKey;

use super::{Devices, Pending};
use crate::reply::LinkId;

impl Devices {
    /// Whether a link's device has offered a document that had no room.
    pub(crate) fn is_over_quota(&mut self, link: LinkId, document: &DocumentKey) -> bool {
        self.of(link).is_some_and(|tracker| tracker.outstanding.is_over_quota(document))
    }

    /// Records that a document's uncommitted events had no room.
    pub(crate) fn record_over_quota(&mut self, document: &DocumentKey) {
        for tracker in self.trackers.values_mut() {
            tracker.outstanding.mark(document, Pending::OverQuota { is_due: false });
        }
    }

    /// Records that a document is stored now, so that other devices' versions of it need no room.
    pub(crate) fn record_room_found(&mut self, document: &DocumentKey, now: Instant) {
        for tracker in self.trackers.values_mut() {
            if tracker.outstanding.is_over_quota(document) {
                tracker.outstanding.mark(document, Pending::Dropped(Some(now)));
            }
        }
    }

    /// Has waiting documents fetched again, because there is `room` for this many. Returns whether any still wait.
    pub(crate) fn retry_over_quota(&mut self, room: u64, now: Instant) -> bool {
        let mut is_waiting = false;
        for tracker in self.trackers.values_mut() {
            is_waiting |= tracker.outstanding.retry_over_quota(room, now);
        }
        is_waiting
    }
}

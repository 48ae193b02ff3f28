//! Detects a device that responds to requests but no longer pushes anything.
//!
//! That is how peat-mesh behaves once its circuit breaker has opened: the connection stays up, and
//! only pushes and document lists are blocked. A device without documents sends no list either, so a
//! missing list is followed by a probe, to which only a device with documents responds.

use tokio::time::Instant;

use super::{LinkActivity, LinkMonitor, RESPONSE_TIMEOUT};

/// What is known about whether a device pushes.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) enum Pushes {
    /// No list has arrived on this link yet.
    #[default]
    Unknown,
    Working,
    /// A probe was sent, after the device had sent this many frames and batch entries.
    Probed {
        at: Instant,
        sent: u64,
    },
    Stopped,
}

/// A step in checking whether a device pushes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum PushCheck {
    /// Probe any of the device's documents, and call [`LinkMonitor::record_push_probe`] if there is one.
    Probe,
    /// The device has documents but doesn't send them.
    Stopped,
    /// The device has listed its documents.
    Working,
}

impl LinkMonitor {
    /// Returns the next step, if any. Call it before [`LinkMonitor::next_action`], which may request another list.
    pub(crate) fn check_pushes(
        &mut self,
        now: Instant,
        activity: LinkActivity,
    ) -> Option<PushCheck> {
        if activity.listed > self.listed_before {
            let before = std::mem::replace(&mut self.pushes, Pushes::Working);
            return (before != Pushes::Working).then_some(PushCheck::Working);
        }
        match self.pushes {
            Pushes::Probed { sent, .. } if activity.sent() > sent => {
                self.pushes = Pushes::Stopped;
                // Requests the list once more, in case it was only lost.
                self.new_changes += 1;
                Some(PushCheck::Stopped)
            }
            Pushes::Probed { at, .. } if now - at > RESPONSE_TIMEOUT => {
                self.pushes = Pushes::Unknown;
                None
            }
            Pushes::Unknown | Pushes::Working
                if self.checked != self.full_sync_at && self.list_is_missing(now, activity) =>
            {
                self.checked = self.full_sync_at;
                if self.sent_before == 0 && activity.sent() > 0 {
                    // The device may have had no documents until after the request, so it is repeated.
                    self.new_changes += 1;
                    return None;
                }
                self.push_probe_due = Some(now);
                Some(PushCheck::Probe)
            }
            _ => None,
        }
    }

    /// Records that the probe for [`PushCheck::Probe`] was sent.
    pub(crate) fn record_push_probe(&mut self, now: Instant, activity: LinkActivity) {
        self.pushes = Pushes::Probed { at: now, sent: activity.sent() };
    }

    /// Whether the response to a [`PushCheck::Probe`] may still arrive. The link must stay open until then,
    /// because a closed link would hide the open circuit breaker.
    pub(super) fn awaits_push_probe(&self, now: Instant) -> bool {
        self.push_probe_due.is_some_and(|due| now - due <= RESPONSE_TIMEOUT)
    }

    /// Whether the device has finished processing the last request without sending a list.
    fn list_is_missing(&self, now: Instant, activity: LinkActivity) -> bool {
        let timeout = if self.documents == 0 { RESPONSE_TIMEOUT } else { self.list_timeout() };
        !activity.is_processing
            && self.full_sync_at.is_some_and(|full_sync_at| now - full_sync_at > timeout)
    }
}

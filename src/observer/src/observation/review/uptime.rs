//! Tracks when a formation is observed, because only that time counts toward an expiry or an absence. (ADR 0062)
//!
//! Otherwise, a cluster that was down for a day would expire, at its start, every document that its devices had kept
//! updating.

use peat_gateway_state::record::Uptime;

use crate::device::timing::RECONNECT_TIME;

/// Minimum interval between two stored records, in ms.
const RECORD_INTERVAL_MS_MIN: u64 = 1_000;
/// Maximum interval between two stored records, in ms. A new leader counts the time since the last one as an outage.
const RECORD_INTERVAL_MS_MAX: u64 = 3_600_000;
/// Maximum time between two looks at the clock, in ms.
const WAKE_INTERVAL_MS_MAX: u64 = 60_000;
/// A look that is this much late, in ms, shows that the process was frozen or couldn't journal anything.
const LATENESS_MS_MAX: u64 = 5_000;

pub(super) struct UptimeTracker {
    uptime: Uptime,
    /// Unix time in ms at which the observation began.
    started_at: u64,
    /// `None` while no policy counts time.
    record_interval_ms: Option<u64>,
    /// The end of the last stored record; `None` if that lacks an outage.
    recorded_until: Option<u64>,
}

impl UptimeTracker {
    pub(super) fn new(now: u64) -> Self {
        Self {
            uptime: Uptime::default(),
            started_at: now,
            record_interval_ms: None,
            recorded_until: None,
        }
    }

    /// Adapts to the shortest time that the policies count. If they didn't count any, it continues from `stored`.
    pub(super) fn configure(
        &mut self,
        shortest_ms: Option<u64>,
        stored: Uptime,
        restored_at: u64,
        now: u64,
    ) {
        if shortest_ms.is_none() {
            self.uptime = Uptime::default();
        } else if self.record_interval_ms.is_none() {
            // A backup lacks the later updates, so its documents get their whole lifetime again.
            let from = if stored.until < restored_at { 0 } else { stored.until };
            self.uptime = stored;
            if from < self.started_at {
                self.uptime.record_outage(from, self.started_at);
            }
            self.uptime.until = now;
            self.recorded_until = None;
        }
        self.record_interval_ms =
            shortest_ms.map(|ms| (ms / 2).clamp(RECORD_INTERVAL_MS_MIN, RECORD_INTERVAL_MS_MAX));
    }

    /// Returns when [`UptimeTracker::observe`] must be called next.
    pub(super) fn due(&self) -> Option<u64> {
        self.record_interval_ms.map(|ms| self.uptime.until + ms.min(WAKE_INTERVAL_MS_MAX))
    }

    /// Records that the observation is running.
    pub(super) fn observe(&mut self, now: u64) {
        let Some(due) = self.due() else { return };
        // A clock that is set back must not leave an outage that ends in the future.
        if now > due + LATENESS_MS_MAX || now + LATENESS_MS_MAX < self.uptime.until {
            self.uptime.record_outage(self.uptime.until, now);
            self.recorded_until = None;
        }
        self.uptime.until = now;
    }

    /// Returns the record to store, if one is due.
    pub(super) fn take_record(&mut self) -> Option<Uptime> {
        let interval_ms = self.record_interval_ms?;
        let until = self.uptime.until;
        self.recorded_until.is_none_or(|recorded| until >= recorded + interval_ms).then(|| {
            self.recorded_until = Some(until);
            self.uptime.clone()
        })
    }

    /// Returns when a document expires. After an outage, its device first gets the time to reconnect.
    pub(super) fn expires_at(&self, updated_at: u64, lifetime_ms: u64) -> u64 {
        let grace_ms = lifetime_ms.min(RECONNECT_TIME.as_millis() as u64);
        let reconnected_at = self.uptime.outages.last().map_or(0, |(_, end)| end + grace_ms);
        self.uptime.after(updated_at, lifetime_ms).max(reconnected_at)
    }

    /// Returns the time since which a device must have been silent to count as absent.
    pub(super) fn absent_since(&self, now: u64, absence_ms: u64) -> u64 {
        self.uptime.before(now, absence_ms)
    }
}

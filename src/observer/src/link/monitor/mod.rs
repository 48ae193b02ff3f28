//! The link monitor: decides when to probe a device, and when to request all its documents (a full sync).
//!
//! Released peat-mesh versions withhold changes without notifying the gateway:
//!
//! * Devices push at most 100 documents per second and drop the rest.
//! * Devices drop a change that follows another change of the same document too closely, within up to two
//!   seconds.
//! * When an older connection to the gateway times out, up to 30 seconds after it died, some devices lose
//!   track of the newer connection too. That connection stays open but never carries data again.
//!
//! The monitor therefore requests a full sync when a device connects, and again when it goes idle after
//! sending changes, which is the only time that something can be missing. A full sync costs the device work
//! for each document, so the interval grows with the document count, and a device without changes isn't
//! polled. Liveness is checked by probing a single document. A device that doesn't respond is redialed, which
//! fixes the connection.
//!
//! Two cases can't wait that long. A suppressed second change is fetched by a probe for that document, which
//! the observation schedules. After a failover, an idle device is probed every second until its connection to
//! the previous leader must have timed out.

mod pushes;

use std::time::Duration;

use tokio::time::Instant;

pub(crate) use pushes::PushCheck;
use pushes::Pushes;

/// Minimum interval between full sync requests.
const FULL_SYNC_INTERVAL_MIN: Duration = Duration::from_secs(30);
/// How much the interval grows per document on the device. A slow device needs 1 to 2 ms per document.
const FULL_SYNC_INTERVAL_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// Maximum interval between full sync requests. Also applies to a device without changes.
const FULL_SYNC_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// A device that sends this many frames in a second is assumed to have dropped some, because released
/// peat-mesh versions send at most 100.
const BURST: u64 = 90;
/// Divisor for the interval after a burst, when writes are likely to be missing.
const BURST_INTERVAL_DIVISOR: u32 = 10;
/// How long a device must be idle before a full sync, so that a busy device isn't given more work.
const IDLE_TIME: Duration = Duration::from_secs(3);
/// Maximum number of intervals until a full sync is requested, even if the device is never idle.
const BUSY_INTERVALS_MAX: u32 = 4;

/// How long a new link is probed frequently. Released peat-mesh versions detect a dead connection after 30 s.
const NEW_LINK_PERIOD: Duration = Duration::from_secs(90);
/// Idle time after which a new link is probed. On an older link, it doubles with each response.
const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(5);
/// Initial delay before changes that were announced but not sent are requested again. Doubles each time.
const REMINDER_DELAY_MIN: Duration = Duration::from_secs(5);
/// Maximum idle time before a probe.
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(300);
/// Timeout for the response to a probe.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout for a device to start sending its first document list. A device doesn't respond to probes while
/// it prepares a list.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);
/// The time allowed for a later list, for each document of the previous list, on top of
/// [`RESPONSE_TIMEOUT`].
const LIST_TIMEOUT_PER_DOCUMENT: Duration = Duration::from_millis(30);
/// A device that has never sent anything can't be probed, because it may have no documents. Its link is
/// reconnected once after this time, by which the device must have detected that an older link is dead.
const SILENT_LINK_TIMEOUT: Duration = Duration::from_secs(35);
/// How long after a failover a device may still drop the connection. Its idle timeout of 30 s starts with
/// its first unacknowledged packet, up to 5 s after the previous leader died.
const FAILOVER_WINDOW: Duration = Duration::from_secs(40);
/// Idle time after which a device is probed in the failover window.
const FAILOVER_PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// Response timeout in the failover window, counted from when the device has finished processing the probe.
const FAILOVER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A link's current activity, which is the link monitor's input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkActivity {
    /// When the device last sent anything.
    pub last_received: Option<Instant>,
    /// The total number of batch entries received on this link. Includes document lists, and changes from a
    /// device that batches them.
    pub listed: u64,
    /// The number of distinct documents mentioned since the last full sync request, plus the batch entries
    /// that are still to come.
    pub distinct_documents: u64,
    /// The number of frames that the device sent outside of lists.
    pub frames: u64,
    /// Whether replies were dropped because the queue was full or the documents couldn't be journaled.
    pub has_dropped_replies: bool,
    /// Whether the device has announced changes that it hasn't sent.
    pub has_outstanding_changes: bool,
    /// Whether the device is still processing something that it was sent.
    pub is_processing: bool,
    /// The number of replies dequeued for the device so far.
    pub replies: u64,
}

impl LinkActivity {
    /// Returns the number of frames and batch entries that the device has sent.
    fn sent(&self) -> u64 {
        self.listed + self.frames
    }
}

/// An action that the link monitor requests.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum LinkAction {
    /// Request a full sync of the device's documents.
    FullSync,
    /// Probe the device with a sync message about one document.
    DocumentProbe,
    /// Send a liveness probe, in the failover window.
    LivenessProbe,
    /// Request changes again that the device announced but didn't send, because a message was lost.
    Remind,
    /// Close the link and redial, because the device doesn't respond.
    Unresponsive,
    /// Close the link and redial once, because the device may have lost track of the link.
    Silent,
}

/// Monitors one link for inactivity and missed changes.
#[derive(Debug)]
pub(crate) struct LinkMonitor {
    started: Instant,
    full_sync_at: Option<Instant>,
    /// The count of listed entries at the last full sync request.
    listed_before: u64,
    /// The count of frames and listed entries at the last full sync request.
    sent_before: u64,
    /// The number of documents in the device's last list.
    documents: u64,
    /// The number of new changes from the device since the last full sync request.
    new_changes: u64,
    /// The count of received frames at the previous check.
    frames_before: u64,
    /// The count of dequeued replies at the previous check.
    replies_before: u64,
    /// Whether a second without frames has passed since the list, meaning that the listed changes arrived.
    has_paused: bool,
    /// Whether the device then sent a burst so large that it must have dropped changes. A burst of replies
    /// from the gateway counts too, because their echoes use up the device's push rate limit.
    has_burst: bool,
    /// Whether the last full sync request was the link's first, which fetches the backlog.
    is_backlog: bool,
    probes_enabled: bool,
    /// When the pending probe was sent, and the count of frames and entries received until then.
    document_probe_at: Option<(Instant, u64)>,
    probe_interval: Duration,
    reminded_at: Instant,
    reminder_delay: Duration,
    /// Whether to request a full sync instead of a probe, because there is no document to probe.
    needs_fallback_sync: bool,
    reconnects_if_silent: bool,
    /// The end of the failover window, while it lasts.
    failover_ends: Option<Instant>,
    /// When the oldest liveness probe without a response was sent.
    liveness_probe_at: Option<Instant>,
    pushes: Pushes,
    /// The last full sync request whose missing list was investigated.
    checked: Option<Instant>,
    /// When the last probe of a push check fell due.
    push_probe_due: Option<Instant>,
    /// How much earlier a busy device's full sync is due, in 256ths of the interval.
    jitter: u8,
}

impl LinkMonitor {
    /// Starts monitoring a link. `probes_enabled` enables probes, for devices that may lose track of a connection.
    /// `reconnects_if_silent` allows reconnecting a link that has never received anything.
    pub(crate) fn new(now: Instant, probes_enabled: bool, reconnects_if_silent: bool) -> Self {
        Self {
            started: now,
            full_sync_at: None,
            listed_before: 0,
            sent_before: 0,
            documents: 0,
            new_changes: 0,
            frames_before: 0,
            replies_before: 0,
            has_paused: false,
            has_burst: false,
            is_backlog: false,
            probes_enabled,
            document_probe_at: None,
            probe_interval: PROBE_INTERVAL_MIN,
            reminded_at: now,
            reminder_delay: REMINDER_DELAY_MIN,
            needs_fallback_sync: false,
            reconnects_if_silent,
            failover_ends: None,
            liveness_probe_at: None,
            pushes: Pushes::Unknown,
            checked: None,
            push_probe_due: None,
            jitter: 0,
        }
    }

    /// Sets the time of the failover that preceded this link, if any.
    pub(crate) fn with_failover(self, failover: Option<Instant>) -> Self {
        let failover_ends = failover.filter(|_| self.probes_enabled).map(|at| at + FAILOVER_WINDOW);
        Self { failover_ends, ..self }
    }

    /// Spreads the full syncs of busy devices over one interval. All devices connect to a new leader at once, and
    /// would otherwise keep sending their lists in the same second.
    pub(crate) fn with_jitter(self, jitter: u8) -> Self {
        Self { jitter, ..self }
    }

    /// Records the number of new changes that the device sent.
    pub(crate) fn record_changes(&mut self, changes: u64) {
        self.new_changes += changes;
        // A reminder may fetch only some of the outstanding changes, so it backs off only if nothing arrives.
        if changes > 0 {
            self.reminder_delay = REMINDER_DELAY_MIN;
        }
    }

    /// Returns the next action that is due, if any.
    pub(crate) fn next_action(
        &mut self,
        now: Instant,
        activity: LinkActivity,
    ) -> Option<LinkAction> {
        let replies =
            activity.replies - std::mem::replace(&mut self.replies_before, activity.replies);
        self.has_burst |= replies >= BURST;
        if let Some((document_probe_at, sent)) = self.document_probe_at {
            if activity.sent() > sent
                || activity
                    .last_received
                    .is_some_and(|last_received| last_received > document_probe_at)
            {
                self.document_probe_at = None;
                if now - self.started > NEW_LINK_PERIOD {
                    self.probe_interval = (self.probe_interval * 2).min(PROBE_INTERVAL_MAX);
                }
            } else if replies > 0 {
                // The device handles frames in order, so the probe is queued after the earlier replies.
                self.document_probe_at = Some((now, sent));
                return None;
            } else if now - document_probe_at > RESPONSE_TIMEOUT {
                return Some(LinkAction::Unresponsive);
            } else {
                return None;
            }
        }
        let has_listed = activity.listed > self.listed_before;
        if has_listed {
            // A list is indistinguishable from a batch of changes. By entry count alone, a busy device would
            // appear to have more and more documents, delaying the request for its last changes by up to an hour.
            self.documents =
                (activity.listed - self.listed_before).min(activity.distinct_documents);
        }
        let frames = activity.frames - std::mem::replace(&mut self.frames_before, activity.frames);
        self.has_burst |= self.has_paused && frames >= BURST;
        self.has_paused |= has_listed && frames == 0;
        self.failover_ends.take_if(|end| *end <= now);
        if self.failover_ends.is_some()
            && self.full_sync_at.is_some()
            && let Some(last_received) = activity.last_received
        {
            return self.next_failover_action(now, last_received, activity);
        }
        if self.is_full_sync_due(now, activity) || std::mem::take(&mut self.needs_fallback_sync) {
            self.is_backlog = self.full_sync_at.replace(now).is_none();
            (self.listed_before, self.sent_before) = (activity.listed, activity.sent());
            self.new_changes = 0;
            (self.has_paused, self.has_burst) = (false, false);
            return Some(LinkAction::FullSync);
        }
        if self.take_reminder(now, activity.has_outstanding_changes, is_idle(now, activity)) {
            return Some(LinkAction::Remind);
        }
        if !self.probes_enabled {
            return None;
        }
        let since_full_sync =
            self.full_sync_at.map_or(Duration::ZERO, |full_sync_at| now - full_sync_at);
        let is_listing = !has_listed && since_full_sync < self.list_timeout();
        let has_responded = activity.last_received >= self.full_sync_at;
        if !has_listed && !is_listing && !has_responded && self.documents > 0 {
            return (!self.awaits_push_probe(now)).then_some(LinkAction::Unresponsive);
        }
        match activity.last_received {
            // The device is preparing its first list.
            None if activity.is_processing && now - self.started < LIST_TIMEOUT => None,
            None => (self.reconnects_if_silent && now - self.started > SILENT_LINK_TIMEOUT)
                .then_some(LinkAction::Silent),
            Some(last_received) if now - last_received > self.probe_interval && !is_listing => {
                self.document_probe_at = Some((now, activity.sent()));
                Some(LinkAction::DocumentProbe)
            }
            Some(_) => None,
        }
    }

    /// Returns the next action in the failover window. Further full syncs wait until the window ends, because
    /// a device that is preparing a list is indistinguishable from one that dropped the connection.
    fn next_failover_action(
        &mut self,
        now: Instant,
        last_received: Instant,
        activity: LinkActivity,
    ) -> Option<LinkAction> {
        self.liveness_probe_at.take_if(|liveness_probe_at| last_received > *liveness_probe_at);
        if activity.is_processing {
            // A slow device or network keeps the probe's stream open. A device that dropped the connection
            // closes it.
            self.liveness_probe_at = self.liveness_probe_at.map(|_| now);
            return None;
        }
        if let Some(liveness_probe_at) = self.liveness_probe_at {
            return (now - liveness_probe_at > FAILOVER_TIMEOUT)
                .then_some(LinkAction::Unresponsive);
        }
        if now - last_received <= FAILOVER_PROBE_INTERVAL {
            return None;
        }
        if self.take_reminder(now, activity.has_outstanding_changes, true) {
            return Some(LinkAction::Remind);
        }
        self.liveness_probe_at = Some(now);
        Some(LinkAction::LivenessProbe)
    }

    /// Records that no probe was sent, because the device has no document to probe.
    pub(crate) fn cancel_probe(&mut self) {
        self.liveness_probe_at = None;
    }

    /// Returns whether a reminder is due, and if so backs off the next one.
    fn take_reminder(
        &mut self,
        now: Instant,
        has_outstanding_changes: bool,
        is_idle: bool,
    ) -> bool {
        let is_due =
            has_outstanding_changes && is_idle && now - self.reminded_at > self.reminder_delay;
        if is_due {
            self.reminded_at = now;
            self.reminder_delay = (self.reminder_delay * 2).min(PROBE_INTERVAL_MAX);
        } else if !has_outstanding_changes {
            self.reminder_delay = REMINDER_DELAY_MIN;
        }
        is_due
    }

    /// Falls back to a full sync request when there is no document to probe. Full syncs cost more, so their
    /// interval grows.
    pub(crate) fn fall_back_to_full_sync(&mut self) {
        self.document_probe_at = None;
        self.needs_fallback_sync = true;
        self.probe_interval = (self.probe_interval * 4).min(FULL_SYNC_INTERVAL_MAX);
    }

    /// Returns the timeout for the device to start listing its documents.
    fn list_timeout(&self) -> Duration {
        match u32::try_from(self.documents).unwrap_or(u32::MAX) {
            0 => LIST_TIMEOUT,
            documents => RESPONSE_TIMEOUT + LIST_TIMEOUT_PER_DOCUMENT.saturating_mul(documents),
        }
    }

    fn is_full_sync_due(&self, now: Instant, activity: LinkActivity) -> bool {
        let Some(full_sync_at) = self.full_sync_at else { return true };
        let since = now - full_sync_at;
        let documents = u32::try_from(self.documents).unwrap_or(u32::MAX);
        let interval = FULL_SYNC_INTERVAL_PER_DOCUMENT
            .saturating_mul(documents)
            .clamp(FULL_SYNC_INTERVAL_MIN, FULL_SYNC_INTERVAL_MAX);
        let is_idle = is_idle(now, activity);
        let busy_interval = interval * BUSY_INTERVALS_MAX - interval * u32::from(self.jitter) / 256;
        let missed = (self.new_changes > 0 || self.has_burst)
            && since > interval
            && (is_idle || since > busy_interval);
        let burst_interval = match self.is_backlog {
            true => Duration::ZERO,
            false => (interval / BURST_INTERVAL_DIVISOR).max(FULL_SYNC_INTERVAL_MIN),
        };
        let is_after_burst = self.has_burst
            && is_idle
            && !activity.has_outstanding_changes
            && since > burst_interval;
        missed
            || is_after_burst
            || since > FULL_SYNC_INTERVAL_MAX
            || activity.has_dropped_replies && since > FULL_SYNC_INTERVAL_MIN
    }
}

fn is_idle(now: Instant, activity: LinkActivity) -> bool {
    activity.last_received.is_none_or(|last_received| now - last_received > IDLE_TIME)
}

#[cfg(test)]
mod tests;

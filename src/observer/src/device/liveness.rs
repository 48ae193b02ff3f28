//! Detects a connection that QUIC keeps alive but that carries no data, and requests that got no response.
//!
//! When one of its connections to the gateway ends, peat-mesh loses track of the other too. That one stays open, and
//! the device still reads it, but never sends on it again. An old connection takes up to 35 s to time out, so a new one
//! is probed for that long, and redialed if the device doesn't respond.
//!
//! A device with a persistent stream defeats those probes. It keeps writing to the old connection, which no redial
//! changes. Or it responds on the new one, even once it has lost track of that. So it is redialed exactly once, when the
//! old connection must have ended.
//!
//! No timeout runs while the device is sending or has yet to process a request, and each grows with the round-trip time.

use std::time::{Duration, Instant};

use super::meter::{Meter, Sample};
use super::timing::{CONNECTION_LINGER, IDLE_TIMEOUT, POLL_INTERVAL, REORDER_WINDOW};

/// How long after a connect an older connection may still end, with time for one more probe.
const WATCH_PERIOD: Duration = CONNECTION_LINGER.saturating_add(POLL_INTERVAL);
/// How a watched link is probed.
const WATCHED: Probing =
    Probing { interval: POLL_INTERVAL, timeout: POLL_INTERVAL.saturating_add(REORDER_WINDOW) };
/// The same if an older connection is known to exist.
const SUSPECT: Probing =
    Probing { interval: Duration::from_millis(250), timeout: Duration::from_millis(1500) };
/// How long a device may send no data at all while it is in the middle of a frame.
const STALL_TIMEOUT: Duration = IDLE_TIMEOUT.saturating_mul(2);
/// Initial and maximum delay before requested changes are requested again. It doubles each time.
const REMINDER_DELAY_MIN: Duration = POLL_INTERVAL;
const REMINDER_DELAY_MAX: Duration = Duration::from_secs(300);

struct Probing {
    /// The idle time after which a probe is sent.
    interval: Duration,
    /// The timeout for its response.
    timeout: Duration,
}

/// What is known about a link when it opens.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LinkTraits {
    /// Whether the device may lose track of a connection. Those that use peat-protocol don't, and they offer a probed
    /// document to all their peers.
    pub may_be_forgotten: bool,
    /// Whether to redial once if the device has no document to probe.
    pub redials_if_empty: bool,
    /// When this node took over from a leader that may have been connected to the device.
    pub failover_at: Option<Instant>,
}

/// What to do about a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Verdict {
    /// Probe a document.
    Probe,
    /// Redial, because the device doesn't respond.
    Unresponsive,
    /// Redial, because the device can't be probed, or its responses prove nothing.
    Unproven,
}

/// The liveness of one link.
pub(super) struct Liveness {
    traits: LinkTraits,
    watched_until: Instant,
    suspect_until: Option<Instant>,
    /// Whether the device has mentioned a document on this link.
    pub(super) has_documents: bool,
    /// Whether it has done so outside of a list, which shows that it no longer writes to an old connection.
    pub(super) has_pushed: bool,
    /// When the device's connection to the previous leader must have ended, if this link opened before that.
    lingers_until: Option<Instant>,
    /// Whether the link is going to be redialed then.
    awaits_redial: bool,
    /// When the device last sent a frame that wasn't the response to a probe, or was last probed.
    idle_since: Instant,
    /// Since when the response to a probe is due.
    probed_at: Option<Instant>,
    /// When the device last sent data, or had no frame to finish.
    flowed_at: Instant,
    /// Since when the link has had no backlog in either direction.
    calm_since: Instant,
    reminder_delay: Duration,
}

impl Liveness {
    pub(super) fn new(traits: LinkTraits, now: Instant) -> Self {
        Self {
            traits,
            watched_until: now + WATCH_PERIOD,
            suspect_until: traits.failover_at.map(|at| at + WATCH_PERIOD),
            has_documents: false,
            has_pushed: false,
            lingers_until: None,
            awaits_redial: false,
            idle_since: now,
            probed_at: None,
            flowed_at: now,
            calm_since: now,
            reminder_delay: REMINDER_DELAY_MIN,
        }
    }

    pub(super) fn may_be_forgotten(&self) -> bool {
        self.traits.may_be_forgotten
    }

    /// Records that the device's last connection was to the previous leader.
    pub(super) fn record_takeover(&mut self, now: Instant) {
        let until = self.traits.failover_at.map(|at| at + CONNECTION_LINGER);
        self.lingers_until = until.filter(|until| self.traits.may_be_forgotten && now < *until);
    }

    /// Whether the link can't be trusted, and is open only because a redial wouldn't help yet.
    pub(super) fn awaits_redial(&self) -> bool {
        self.awaits_redial
    }

    /// Whether requests have to wait. One would cancel an unanswered probe, and take longer to reveal a dead link.
    pub(super) fn is_in_doubt(&self, now: Instant) -> bool {
        self.awaits_redial || self.probed_at.is_some_and(|at| now >= at + REORDER_WINDOW)
    }

    /// Records that the device doesn't respond. Returns whether to redial it now.
    pub(super) fn record_silence(&mut self, now: Instant) -> bool {
        let may_linger = self.lingers_until.is_some_and(|until| now < until);
        self.awaits_redial = may_linger && !self.has_pushed;
        !self.awaits_redial
    }

    /// Records that another connection to the device has ended.
    pub(super) fn suspect(&mut self, now: Instant) {
        self.watched_until = now + WATCH_PERIOD;
        self.suspect_until = Some(self.watched_until);
        self.traits.redials_if_empty = true;
    }

    /// Records that no probe was sent, because the device has no document to probe.
    pub(super) fn cancel_probe(&mut self) {
        self.probed_at = None;
    }

    /// Judges a round. A check's request, which has gone without a response for `quiet_time`, takes the place of probes,
    /// because the device may be too busy for those.
    pub(super) fn judge(
        &mut self,
        before: &Sample,
        after: &Sample,
        meter: &Meter,
        quiet_time: Option<Duration>,
        now: Instant,
    ) -> Option<Verdict> {
        let is_listing = quiet_time.is_some();
        let stats = &after.stats;
        let has_data = stats.received_chunks != before.stats.received_chunks;
        if has_data || stats.frames_expected == 0 || after.unprocessed > 0 {
            self.flowed_at = now;
        }
        if now - self.flowed_at > meter.timeout(STALL_TIMEOUT) {
            return Some(Verdict::Unresponsive);
        }
        // QUIC's path probes are full packets too, and continue on a link that the device has lost track of.
        let is_sending = (meter.is_busy && has_data) || after.in_transit() > 0;
        if is_sending || after.queued_replies > 0 {
            self.calm_since = now;
        }
        // On a persistent stream, every message is a batch.
        let has_list = is_listing || stats.reconciliations != before.stats.reconciliations;
        let has_batch = stats.entries_announced != before.stats.entries_announced;
        let has_persistent_stream = self.probed_at.is_some() && has_batch && !has_list;
        self.awaits_redial |= has_persistent_stream && self.lingers_until.is_some();
        if self.awaits_redial {
            return (Some(now) >= self.lingers_until).then_some(Verdict::Unproven);
        }
        if quiet_time.is_some_and(|time| self.is_list_overdue(time, meter, now)) {
            return Some(Verdict::Unresponsive);
        }
        let frames = stats.events.saturating_sub(before.stats.events);
        if is_sending || is_listing || frames > u64::from(self.probed_at.is_some()) {
            self.idle_since = now;
        }
        self.probed_at.take_if(|_| is_sending || is_listing || frames > 0);
        // A probe keeps the timeout with which it was sent.
        let is_suspect = self.suspect_until > Some(self.probed_at.unwrap_or(now));
        let Probing { interval, timeout } = if is_suspect { SUSPECT } else { WATCHED };
        if let Some(probed_at) = &mut self.probed_at {
            // A slow device or link keeps the probe's stream open. A device that has lost track of the link closes it.
            if stats.open_requests > 0 {
                *probed_at = now;
            }
            let has_timed_out = now - *probed_at > meter.timeout(timeout);
            return (has_timed_out && self.record_silence(now)).then_some(Verdict::Unresponsive);
        }
        if !self.traits.may_be_forgotten {
            return None;
        }
        if now >= self.watched_until {
            let is_redialed = std::mem::take(&mut self.traits.redials_if_empty);
            return (is_redialed && !self.has_documents).then_some(Verdict::Unproven);
        }
        let is_due = now - self.idle_since >= meter.timeout(interval);
        if is_due {
            self.idle_since = now;
            self.probed_at = Some(now);
        }
        is_due.then_some(Verdict::Probe)
    }

    /// Whether a missing list shows that the end of the previous leader's connection has taken this one with it.
    fn is_list_overdue(&self, quiet_time: Duration, meter: &Meter, now: Instant) -> bool {
        let has_ended = self.lingers_until.is_some_and(|until| until <= now);
        let was_watched = now < self.watched_until + quiet_time;
        has_ended && was_watched && quiet_time > meter.timeout(SUSPECT.timeout)
    }

    /// Returns the time until which requests count as lost; `None` while their responses may still be queued.
    pub(super) fn lost_until(
        &self,
        sample: &Sample,
        meter: &Meter,
        now: Instant,
    ) -> Option<Instant> {
        let timeout = meter.timeout(self.reminder_delay);
        // A device that adopts a stream as its channel never closes it.
        let patience = if sample.stats.open_requests > 0 { STALL_TIMEOUT } else { Duration::ZERO };
        now.checked_sub(timeout).filter(|_| now - self.calm_since >= timeout + patience)
    }

    /// Records that reminders were sent, and backs off.
    pub(super) fn record_reminder(&mut self, now: Instant) {
        self.calm_since = now;
        self.reminder_delay = (self.reminder_delay * 2).min(REMINDER_DELAY_MAX);
    }

    /// Records that the device sent something new. A reminder may fetch only some of the changes.
    pub(super) fn record_progress(&mut self) {
        self.reminder_delay = REMINDER_DELAY_MIN;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs rounds until the link is closed. `device` updates the sample, knowing whether the last round probed it.
    /// Returns the number of probes, and the round and verdict of the close.
    fn watch(
        traits: LinkTraits,
        round_trip: Duration,
        mut device: impl FnMut(&mut Sample, u32, bool),
    ) -> (u32, Option<(u32, Verdict)>) {
        let start = traits.failover_at.unwrap_or_else(Instant::now);
        let mut liveness = Liveness::new(traits, start);
        let mut meter = Meter::new();
        meter.connect(round_trip);
        let mut sample = Sample::default();
        let mut probes = 0;
        let mut was_probed = false;
        for round in 1..600 {
            let before = sample;
            device(&mut sample, round, was_probed);
            let verdict = liveness.judge(&before, &sample, &meter, None, start + SECOND * round);
            was_probed = verdict == Some(Verdict::Probe);
            probes += u32::from(was_probed);
            if let Some(verdict) = verdict.filter(|_| !was_probed) {
                return (probes, Some((round, verdict)));
            }
        }
        (probes, None)
    }

    fn forgetful(failover_at: Option<Instant>) -> LinkTraits {
        LinkTraits { may_be_forgotten: true, redials_if_empty: false, failover_at }
    }

    #[test]
    fn responsive_device_is_probed_only_while_its_link_is_new() {
        let responds =
            |sample: &mut Sample, _, was_probed| sample.stats.events += u64::from(was_probed);
        assert_eq!(watch(forgetful(None), Duration::ZERO, responds), (7, None));
        assert_eq!(watch(forgetful(Some(Instant::now())), SECOND, responds), (4, None));
        assert_eq!(watch(LinkTraits::default(), Duration::ZERO, |_, _, _| {}), (0, None));
    }

    #[test]
    fn connection_dropped_after_a_failover_is_closed_within_three_seconds() {
        let (_, closed) =
            watch(forgetful(Some(Instant::now())), Duration::ZERO, |sample, round, probed| {
                sample.stats.events += u64::from(probed && round <= 30);
            });
        assert_eq!(closed, Some((32, Verdict::Unresponsive)));
    }

    #[test]
    fn device_keeps_its_link_while_it_sends_one_frame_or_processes_a_probe() {
        let traits = forgetful(Some(Instant::now()));
        let sends = |sample: &mut Sample, round, _| {
            sample.stats.frames_expected = 1;
            sample.stats.received_chunks = u64::from(round) / 20;
        };
        assert_eq!(watch(traits, SECOND, sends), (0, None));
        let processes = |sample: &mut Sample, _, _| sample.stats.open_requests = 1;
        assert_eq!(watch(traits, Duration::ZERO, processes), (1, None));
    }

    #[test]
    fn full_packets_without_data_do_not_delay_a_probe() {
        let start = Instant::now();
        let sample = Sample::default();
        let mut liveness = Liveness::new(forgetful(Some(start)), start);
        let mut meter = Meter::new();
        meter.is_busy = true;
        let verdict = liveness.judge(&sample, &sample, &meter, None, start + SECOND);
        assert_eq!(verdict, Some(Verdict::Probe));
    }

    #[test]
    fn link_that_stalls_in_a_frame_times_out() {
        let stalls = |sample: &mut Sample, _, _| sample.stats.frames_expected = 1;
        let closed = Some((61, Verdict::Unresponsive));
        assert_eq!(watch(LinkTraits::default(), Duration::ZERO, stalls), (0, closed));
    }

    #[test]
    fn device_without_documents_is_redialed_once_its_old_connection_must_have_ended() {
        let traits = LinkTraits { redials_if_empty: true, ..forgetful(None) };
        let (_, closed) = watch(traits, Duration::ZERO, |sample, _, _| sample.stats.events += 2);
        assert_eq!(closed, Some((40, Verdict::Unproven)));
    }

    #[test]
    fn reminders_back_off_until_something_arrives() {
        let start = Instant::now();
        let sample = Sample::default();
        let meter = Meter::new();
        let mut liveness = Liveness::new(LinkTraits::default(), start);
        let reminded = (1..60).filter(|round| {
            let now = start + SECOND * *round;
            if *round == 40 {
                liveness.record_progress();
            }
            liveness
                .lost_until(&sample, &meter, now)
                .map(|_| liveness.record_reminder(now))
                .is_some()
        });
        assert_eq!(reminded.collect::<Vec<_>>(), [5, 15, 35, 40, 50]);
    }
}

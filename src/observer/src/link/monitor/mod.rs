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
const ASK_PAUSE_MIN: Duration = Duration::from_secs(30);
/// How much the interval grows per document on the device. A slow device needs 1 to 2 ms per document.
const ASK_PAUSE_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// Maximum interval between full sync requests. Also applies to a device without changes.
const ASK_PAUSE_MAX: Duration = Duration::from_secs(3600);
/// A device that sends this many frames in a second is assumed to have dropped some, because released
/// peat-mesh versions send at most 100.
const BURST: u64 = 90;
/// Divisor for the interval after a burst, when writes are likely to be missing.
const BURST_PAUSE_DIVISOR: u32 = 10;
/// How long a device must be idle before a full sync, so that a busy device isn't given more work.
const CALM: Duration = Duration::from_secs(3);
/// Number of intervals after which a full sync is requested even if the device is never idle.
const PAUSES_WITHOUT_CALM: u32 = 4;

/// How long a new link is probed frequently. Released peat-mesh versions detect a dead connection after 30 s.
const WATCHFUL_FOR: Duration = Duration::from_secs(90);
/// Idle time after which a new link is probed. On an older link, it doubles with each response.
const SILENCE_MIN: Duration = Duration::from_secs(5);
/// Initial delay before changes that were announced but not sent are requested again. Doubles each time.
const REMIND_PAUSE_MIN: Duration = Duration::from_secs(5);
/// Maximum idle time before a probe.
const SILENCE_MAX: Duration = Duration::from_secs(300);
/// Timeout for the response to a probe.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout for a device to start sending its first document list. A device doesn't respond to probes while
/// it prepares a list.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);
/// The time allowed for a later list, for each document of the previous list, on top of
/// [`ANSWER_TIMEOUT`].
const LIST_TIMEOUT_PER_DOCUMENT: Duration = Duration::from_millis(30);
/// A device that has never sent anything can't be probed, because it may have no documents. Its link is
/// reconnected once after this time, by which the device must have detected that an older link is dead.
const RENEWED_AFTER: Duration = Duration::from_secs(35);
/// How long after a failover a device may still drop the connection. Its idle timeout of 30 s starts with
/// its first unacknowledged packet, up to 5 s after the previous leader died.
const FAILOVER_WINDOW: Duration = Duration::from_secs(40);
/// Idle time after which a device is probed in the failover window.
const FAILOVER_SILENCE: Duration = Duration::from_millis(250);
/// Response timeout in the failover window, counted from when the device has finished processing the probe.
const FAILOVER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A link's current activity, which is the link monitor's input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkActivity {
    /// When the device last sent anything.
    pub heard: Option<Instant>,
    /// The total number of batch entries received on this link. Includes document lists, and changes from a
    /// device that batches them.
    pub listed: u64,
    /// The number of distinct documents mentioned since the last full sync request, plus the batch entries
    /// that are still to come.
    pub named: u64,
    /// The number of frames that the device sent outside of lists.
    pub frames: u64,
    /// Whether replies were dropped because the queue was full or the documents couldn't be journaled.
    pub left_out: bool,
    /// Whether the device has announced changes that it hasn't sent.
    pub owes: bool,
    /// Whether the device is still processing something that it was sent.
    pub works: bool,
    /// The number of replies dequeued for the device so far.
    pub answers: u64,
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
    Ask,
    /// Probe the device with a sync message about one document.
    Question,
    /// Send a liveness probe, in the failover window.
    Probe,
    /// Request changes again that the device announced but didn't send, because a message was lost.
    Remind,
    /// Close the link and redial, because the device doesn't respond.
    Unanswered,
    /// Close the link and redial once, because the device may have lost track of the link.
    Unheard,
}

/// Monitors one link for inactivity and missed changes.
#[derive(Debug)]
pub(crate) struct LinkMonitor {
    began: Instant,
    asked: Option<Instant>,
    /// The count of listed entries at the last full sync request.
    listed_before: u64,
    /// The count of frames and listed entries at the last full sync request.
    sent_before: u64,
    /// The number of documents in the device's last list.
    documents: u64,
    /// The number of new changes from the device since the last full sync request.
    news: u64,
    /// The count of received frames at the previous check.
    frames_before: u64,
    /// The count of dequeued replies at the previous check.
    answers_before: u64,
    /// Whether a second without frames has passed since the list, meaning that the listed changes arrived.
    has_paused: bool,
    /// Whether the device then sent a burst so large that it must have dropped changes. A burst of replies
    /// from the gateway counts too, because their echoes use up the device's push rate limit.
    has_burst: bool,
    /// Whether the last full sync request was the link's first, which fetches the backlog.
    is_backlog: bool,
    questions: bool,
    /// When the pending probe was sent, and the count of frames and entries received until then.
    questioned: Option<(Instant, u64)>,
    silence_max: Duration,
    reminded: Instant,
    remind_pause: Duration,
    /// Whether to request a full sync instead of a probe, because there is no document to probe.
    asks_instead: bool,
    renews: bool,
    /// The end of the failover window, while it lasts.
    failover_ends: Option<Instant>,
    /// When the oldest liveness probe without a response was sent.
    probed: Option<Instant>,
    pushes: Pushes,
    /// The last full sync request whose missing list was investigated.
    checked: Option<Instant>,
    /// When the last probe of a push check fell due.
    push_probe_due: Option<Instant>,
}

impl LinkMonitor {
    /// Starts monitoring a link. `questions` enables probes, for devices that may lose track of a connection.
    /// `renews` allows reconnecting a link that has never received anything.
    pub(crate) fn new(now: Instant, questions: bool, renews: bool) -> Self {
        Self {
            began: now,
            asked: None,
            listed_before: 0,
            sent_before: 0,
            documents: 0,
            news: 0,
            frames_before: 0,
            answers_before: 0,
            has_paused: false,
            has_burst: false,
            is_backlog: false,
            questions,
            questioned: None,
            silence_max: SILENCE_MIN,
            reminded: now,
            remind_pause: REMIND_PAUSE_MIN,
            asks_instead: false,
            renews,
            failover_ends: None,
            probed: None,
            pushes: Pushes::Unknown,
            checked: None,
            push_probe_due: None,
        }
    }

    /// Sets the time of the failover that preceded this link, if any.
    pub(crate) fn after(self, failover: Option<Instant>) -> Self {
        let failover_ends = failover.filter(|_| self.questions).map(|at| at + FAILOVER_WINDOW);
        Self { failover_ends, ..self }
    }

    /// Records the number of new changes that the device sent.
    pub(crate) fn has_news(&mut self, changes: u64) {
        self.news += changes;
        // A reminder may fetch only some of the outstanding changes, so it backs off only if nothing arrives.
        if changes > 0 {
            self.remind_pause = REMIND_PAUSE_MIN;
        }
    }

    /// Returns the next action that is due, if any.
    pub(crate) fn look(&mut self, now: Instant, signs: LinkActivity) -> Option<LinkAction> {
        let answers = signs.answers - std::mem::replace(&mut self.answers_before, signs.answers);
        self.has_burst |= answers >= BURST;
        if let Some((questioned, sent)) = self.questioned {
            if signs.sent() > sent || signs.heard.is_some_and(|heard| heard > questioned) {
                self.questioned = None;
                if now - self.began > WATCHFUL_FOR {
                    self.silence_max = (self.silence_max * 2).min(SILENCE_MAX);
                }
            } else if answers > 0 {
                // The device handles frames in order, so the probe is queued after the earlier replies.
                self.questioned = Some((now, sent));
                return None;
            } else if now - questioned > ANSWER_TIMEOUT {
                return Some(LinkAction::Unanswered);
            } else {
                return None;
            }
        }
        let has_listed = signs.listed > self.listed_before;
        if has_listed {
            // A list is indistinguishable from a batch of changes. By entry count alone, a busy device would
            // appear to have more and more documents, delaying the request for its last changes by up to an hour.
            self.documents = (signs.listed - self.listed_before).min(signs.named);
        }
        let frames = signs.frames - std::mem::replace(&mut self.frames_before, signs.frames);
        self.has_burst |= self.has_paused && frames >= BURST;
        self.has_paused |= has_listed && frames == 0;
        self.failover_ends.take_if(|end| *end <= now);
        if self.failover_ends.is_some()
            && self.asked.is_some()
            && let Some(heard) = signs.heard
        {
            return self.look_after_failover(now, heard, signs);
        }
        if self.asking_is_due(now, signs) || std::mem::take(&mut self.asks_instead) {
            self.is_backlog = self.asked.replace(now).is_none();
            (self.listed_before, self.sent_before) = (signs.listed, signs.sent());
            self.news = 0;
            (self.has_paused, self.has_burst) = (false, false);
            return Some(LinkAction::Ask);
        }
        if self.reminds(now, signs.owes, is_calm(now, signs)) {
            return Some(LinkAction::Remind);
        }
        if !self.questions {
            return None;
        }
        let asked_for = self.asked.map_or(Duration::ZERO, |asked| now - asked);
        let is_listing = !has_listed && asked_for < self.list_timeout();
        let was_heard = signs.heard >= self.asked;
        if !has_listed && !is_listing && !was_heard && self.documents > 0 {
            return (!self.awaits_push_probe(now)).then_some(LinkAction::Unanswered);
        }
        match signs.heard {
            // The device is preparing its first list.
            None if signs.works && now - self.began < LIST_TIMEOUT => None,
            None => {
                (self.renews && now - self.began > RENEWED_AFTER).then_some(LinkAction::Unheard)
            }
            Some(heard) if now - heard > self.silence_max && !is_listing => {
                self.questioned = Some((now, signs.sent()));
                Some(LinkAction::Question)
            }
            Some(_) => None,
        }
    }

    /// Returns the next action in the failover window. Further full syncs wait until the window ends, because
    /// a device that is preparing a list is indistinguishable from one that dropped the connection.
    fn look_after_failover(
        &mut self,
        now: Instant,
        heard: Instant,
        signs: LinkActivity,
    ) -> Option<LinkAction> {
        self.probed.take_if(|probed| heard > *probed);
        if signs.works {
            // A slow device or network keeps the probe's stream open. A device that dropped the connection
            // closes it.
            self.probed = self.probed.map(|_| now);
            return None;
        }
        if let Some(probed) = self.probed {
            return (now - probed > FAILOVER_TIMEOUT).then_some(LinkAction::Unanswered);
        }
        if now - heard <= FAILOVER_SILENCE {
            return None;
        }
        if self.reminds(now, signs.owes, true) {
            return Some(LinkAction::Remind);
        }
        self.probed = Some(now);
        Some(LinkAction::Probe)
    }

    /// Records that no probe was sent, because the device has no document to probe.
    pub(crate) fn has_no_probe(&mut self) {
        self.probed = None;
    }

    /// Returns whether a reminder is due, and if so backs off the next one.
    fn reminds(&mut self, now: Instant, owes: bool, is_calm: bool) -> bool {
        let is_due = owes && is_calm && now - self.reminded > self.remind_pause;
        if is_due {
            self.reminded = now;
            self.remind_pause = (self.remind_pause * 2).min(SILENCE_MAX);
        } else if !owes {
            self.remind_pause = REMIND_PAUSE_MIN;
        }
        is_due
    }

    /// Falls back to a full sync request when there is no document to probe. Full syncs cost more, so their
    /// interval grows.
    pub(crate) fn has_no_question(&mut self) {
        self.questioned = None;
        self.asks_instead = true;
        self.silence_max = (self.silence_max * 4).min(ASK_PAUSE_MAX);
    }

    /// Returns the timeout for the device to start listing its documents.
    fn list_timeout(&self) -> Duration {
        match u32::try_from(self.documents).unwrap_or(u32::MAX) {
            0 => LIST_TIMEOUT,
            documents => ANSWER_TIMEOUT + LIST_TIMEOUT_PER_DOCUMENT.saturating_mul(documents),
        }
    }

    fn asking_is_due(&self, now: Instant, signs: LinkActivity) -> bool {
        let Some(asked) = self.asked else { return true };
        let since = now - asked;
        let documents = u32::try_from(self.documents).unwrap_or(u32::MAX);
        let pause =
            ASK_PAUSE_PER_DOCUMENT.saturating_mul(documents).clamp(ASK_PAUSE_MIN, ASK_PAUSE_MAX);
        let is_calm = is_calm(now, signs);
        let missed = (self.news > 0 || self.has_burst)
            && since > pause
            && (is_calm || since > pause * PAUSES_WITHOUT_CALM);
        let burst_pause = match self.is_backlog {
            true => Duration::ZERO,
            false => (pause / BURST_PAUSE_DIVISOR).max(ASK_PAUSE_MIN),
        };
        let is_after_burst = self.has_burst && is_calm && !signs.owes && since > burst_pause;
        missed || is_after_burst || since > ASK_PAUSE_MAX || signs.left_out && since > ASK_PAUSE_MIN
    }
}

fn is_calm(now: Instant, signs: LinkActivity) -> bool {
    signs.heard.is_none_or(|heard| now - heard > CALM)
}

#[cfg(test)]
mod tests;

//! Decides when to probe a mesh node, and when to ask it for all documents again.
//!
//! Published nodes withhold changes without telling the gateway:
//!
//! * Nodes send at most 100 documents a second by themselves, and drop what exceeds it.
//! * Nodes drop a second change of a document that follows the first too soon, for up to two
//!   seconds.
//! * When an older connection to us times out, up to 30 seconds after its death, some nodes forget
//!   the newer connection too. That connection stays open, and carries nothing ever again.
//!
//! So a node is asked for everything when it connects, and again when it has fallen silent after news: only then can
//! something be missing. That costs a node work for each document that it has, so the pauses grow with their number,
//! and a node where nothing happens isn't asked at all. Whether it still speaks to us is found out by a question
//! about one document. A node that doesn't answer is dialled anew, which mends it.
//!
//! Two cases can't wait that long. A suppressed second change is fetched by a probe for that document, which the
//! observation schedules. And after a failover, a silent node is probed every second until its connection to the previous
//! leader must have timed out.

mod pushes;

use std::time::Duration;

use tokio::time::Instant;

pub(crate) use pushes::PushCheck;
use pushes::Pushes;

/// Shortest pause between two requests for everything.
const ASK_PAUSE_MIN: Duration = Duration::from_secs(30);
/// By how much the pause grows for each document that the node has: a slow one needs a millisecond or two for each.
const ASK_PAUSE_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// Longest pause, also where nothing happens.
const ASK_PAUSE_MAX: Duration = Duration::from_secs(3600);
/// A node that sends this many frames in a second is assumed to have dropped some: published nodes
/// send at most 100.
const BURST: u64 = 90;
/// By how much the pause is divided after a burst, when writes are likely to be missing.
const BURST_PAUSE_DIVISOR: u32 = 10;
/// How long a node must be silent before it is asked, so that a busy node isn't given more to do.
const CALM: Duration = Duration::from_secs(3);
/// After this many pauses a node is asked even if it is never calm.
const PAUSES_WITHOUT_CALM: u32 = 4;

/// How long a new link is watched closely: published nodes notice a dead connection after 30 seconds.
const WATCHFUL_FOR: Duration = Duration::from_secs(90);
/// Silence after which the node on a new link is probed; on an older link it doubles with each
/// answer.
const SILENCE_MIN: Duration = Duration::from_secs(5);
/// The silence after which a node is reminded of changes that were announced and not sent; doubles each time.
const REMIND_PAUSE_MIN: Duration = Duration::from_secs(5);
/// Longest silence before a question.
const SILENCE_MAX: Duration = Duration::from_secs(300);
/// How long a node may take to answer a question.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a node may take to begin its first list of documents. A node that prepares a list
/// answers no questions.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);
/// The time allowed for a later list, for each document of the previous list, on top of
/// [`ANSWER_TIMEOUT`].
const LIST_TIMEOUT_PER_DOCUMENT: Duration = Duration::from_millis(30);
/// A node that has never said anything can't be questioned: it may have no documents. Its link is made anew once,
/// when it must have noticed that an older one is dead.
const RENEWED_AFTER: Duration = Duration::from_secs(35);
/// How long after a failover a node may still drop the connection: its idle timeout of 30 s starts with its first
/// unacknowledged packet, up to 5 s after the previous leader died.
const FAILOVER_WINDOW: Duration = Duration::from_secs(40);
/// Silence after which a node is probed in the failover window.
const FAILOVER_SILENCE: Duration = Duration::from_millis(250);
/// How long a response may take in the failover window, provided that the node has finished processing the probe.
const FAILOVER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A link's current activity, from which the vigil decides.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signs {
    /// When the node was last heard.
    pub heard: Option<Instant>,
    /// Entries of all the node's batches on this link: its lists, and the changes of a node that sends changes in batches.
    pub listed: u64,
    /// Different documents that the node has named since it was asked, and batch entries that are still to come.
    pub named: u64,
    /// Frames that the node sent outside of lists.
    pub frames: u64,
    /// Whether answers to the node were left out, for want of room or because its documents couldn't be journalled.
    pub left_out: bool,
    /// Whether the node has announced something that it hasn't sent.
    pub owes: bool,
    /// Whether the node still works on something that it was sent.
    pub works: bool,
    /// Answers that were on their way to the node so far.
    pub answers: u64,
}

impl Signs {
    /// Returns the number of frames and batch entries that the node has sent.
    fn sent(&self) -> u64 {
        self.listed + self.frames
    }
}

/// An action that the vigil requests for a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Care {
    /// Ask the node for all its documents.
    Ask,
    /// Probe the node with a question about one document.
    Question,
    /// Send a liveness probe, in the failover window.
    Probe,
    /// Ask again for changes that the node has announced and not sent: an answer was lost, on either side.
    Remind,
    /// Close the link and dial anew: the node doesn't answer.
    Unanswered,
    /// Close the link and dial anew, once only: the node may have forgotten the link.
    Unheard,
}

/// Watches one link for silence and for missed changes.
#[derive(Debug)]
pub(crate) struct Vigil {
    began: Instant,
    asked: Option<Instant>,
    /// The count of listed entries at the last request for everything.
    listed_before: u64,
    /// The count of frames and listed entries at the last request for everything.
    sent_before: u64,
    /// How many documents the node's last list had.
    documents: u64,
    /// New changes from the node since the last request for everything.
    news: u64,
    /// Frames that the node had sent at the last look.
    frames_before: u64,
    /// Answers that were on their way at the last look.
    answers_before: u64,
    /// Whether a second without frames has passed since the node's list: the listed changes have come.
    has_paused: bool,
    /// Whether the node sent so much at once afterwards that it must have dropped some. A burst of
    /// our answers counts too, because their echoes use up the node's pushes.
    has_burst: bool,
    /// Whether the last request for everything was the link's first, which brings the backlog.
    is_backlog: bool,
    questions: bool,
    /// The time of the pending question, and the count of frames and entries received until then.
    questioned: Option<(Instant, u64)>,
    silence_max: Duration,
    reminded: Instant,
    remind_pause: Duration,
    /// Whether the node is asked for everything in the place of a question: it has no document that
    /// one could ask about.
    asks_instead: bool,
    renews: bool,
    /// The end of the failover window, while it lasts.
    failover_ends: Option<Instant>,
    /// When the oldest liveness probe without a response was sent.
    probed: Option<Instant>,
    pushes: Pushes,
    /// The last request for everything whose missing list was investigated.
    checked: Option<Instant>,
}

impl Vigil {
    /// Starts watching a link. `questions` is set for kinds of nodes that may forget a connection.
    /// `renews` allows reconnecting a link on which nothing was ever heard.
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
        }
    }

    /// Sets the time of the failover that preceded this link, if any.
    pub(crate) fn after(self, failover: Option<Instant>) -> Self {
        let failover_ends = failover.filter(|_| self.questions).map(|at| at + FAILOVER_WINDOW);
        Self { failover_ends, ..self }
    }

    /// Records the number of new changes that the node sent.
    pub(crate) fn has_news(&mut self, changes: u64) {
        self.news += changes;
        // A reminder may bring only a part of what the node owes, so the pause grows only while nothing comes.
        if changes > 0 {
            self.remind_pause = REMIND_PAUSE_MIN;
        }
    }

    /// Returns the next action that is due, if any.
    pub(crate) fn look(&mut self, now: Instant, signs: Signs) -> Option<Care> {
        let answers = signs.answers - std::mem::replace(&mut self.answers_before, signs.answers);
        self.has_burst |= answers >= BURST;
        if let Some((questioned, sent)) = self.questioned {
            if signs.sent() > sent || signs.heard.is_some_and(|heard| heard > questioned) {
                self.questioned = None;
                if now - self.began > WATCHFUL_FOR {
                    self.silence_max = (self.silence_max * 2).min(SILENCE_MAX);
                }
            } else if answers > 0 {
                // The node handles frames in order, so the question waits behind earlier answers.
                self.questioned = Some((now, sent));
                return None;
            } else if now - questioned > ANSWER_TIMEOUT {
                return Some(Care::Unanswered);
            } else {
                return None;
            }
        }
        let has_listed = signs.listed > self.listed_before;
        if has_listed {
            // A list and a batch of changes look alike. Counting entries alone, a busy node would seem to have ever
            // more documents, and the request for its last changes would be put off for up to an hour.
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
            return Some(Care::Ask);
        }
        if self.reminds(now, signs.owes, is_calm(now, signs)) {
            return Some(Care::Remind);
        }
        if !self.questions {
            return None;
        }
        let asked_for = self.asked.map_or(Duration::ZERO, |asked| now - asked);
        let is_listing = !has_listed && asked_for < self.list_timeout();
        let was_heard = signs.heard >= self.asked;
        if !has_listed && !is_listing && !was_heard && self.documents > 0 {
            return Some(Care::Unanswered);
        }
        match signs.heard {
            // The node prepares its first list.
            None if signs.works && now - self.began < LIST_TIMEOUT => None,
            None => (self.renews && now - self.began > RENEWED_AFTER).then_some(Care::Unheard),
            Some(heard) if now - heard > self.silence_max && !is_listing => {
                self.questioned = Some((now, signs.sent()));
                Some(Care::Question)
            }
            Some(_) => None,
        }
    }

    /// Returns the next action in the failover window. Further requests for everything wait until it ends, because a
    /// node that prepares a list can't be told from one that dropped the connection.
    fn look_after_failover(&mut self, now: Instant, heard: Instant, signs: Signs) -> Option<Care> {
        self.probed.take_if(|probed| heard > *probed);
        if signs.works {
            // A slow node or network keeps the probe's stream open. A node that dropped the connection closes it.
            self.probed = self.probed.map(|_| now);
            return None;
        }
        if let Some(probed) = self.probed {
            return (now - probed > FAILOVER_TIMEOUT).then_some(Care::Unanswered);
        }
        if now - heard <= FAILOVER_SILENCE {
            return None;
        }
        if self.reminds(now, signs.owes, true) {
            return Some(Care::Remind);
        }
        self.probed = Some(now);
        Some(Care::Probe)
    }

    /// Records that no probe was sent, because the node has no document to probe.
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

    /// Falls back to a request for everything when there is no document to ask about. Such requests
    /// cost more, so their interval grows.
    pub(crate) fn has_no_question(&mut self) {
        self.questioned = None;
        self.asks_instead = true;
        self.silence_max = (self.silence_max * 4).min(ASK_PAUSE_MAX);
    }

    /// Returns how long the node may take to begin listing its documents.
    fn list_timeout(&self) -> Duration {
        match u32::try_from(self.documents).unwrap_or(u32::MAX) {
            0 => LIST_TIMEOUT,
            documents => ANSWER_TIMEOUT + LIST_TIMEOUT_PER_DOCUMENT.saturating_mul(documents),
        }
    }

    fn asking_is_due(&self, now: Instant, signs: Signs) -> bool {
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

fn is_calm(now: Instant, signs: Signs) -> bool {
    signs.heard.is_none_or(|heard| now - heard > CALM)
}

#[cfg(test)]
mod tests;

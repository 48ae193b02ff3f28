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

use std::time::Duration;

use tokio::time::Instant;

/// Shortest pause between two requests for everything.
const ASK_PAUSE_MIN: Duration = Duration::from_secs(30);
/// By how much the pause grows for each document that the node has: a slow one needs a millisecond or two for each.
const ASK_PAUSE_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// Longest pause, also where nothing happens.
const ASK_PAUSE_MAX: Duration = Duration::from_secs(3600);
/// A node that sends this many frames in a second is assumed to have dropped some: published nodes
/// send at most 100.
const BURST: u64 = 90;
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
pub(in crate::mesh) struct Signs {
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
pub(in crate::mesh) enum Care {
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
pub(in crate::mesh) struct Vigil {
    began: Instant,
    asked: Option<Instant>,
    /// The count of listed entries at the last request for everything.
    listed_before: u64,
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
    /// Whether the node sent so much at once afterwards that it must have dropped some.
    has_burst: bool,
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
}

impl Vigil {
    /// Starts watching a link. `questions` is set for kinds of nodes that may forget a connection.
    /// `renews` allows reconnecting a link on which nothing was ever heard.
    pub(in crate::mesh) fn new(now: Instant, questions: bool, renews: bool) -> Self {
        Self {
            began: now,
            asked: None,
            listed_before: 0,
            documents: 0,
            news: 0,
            frames_before: 0,
            answers_before: 0,
            has_paused: false,
            has_burst: false,
            questions,
            questioned: None,
            silence_max: SILENCE_MIN,
            reminded: now,
            remind_pause: REMIND_PAUSE_MIN,
            asks_instead: false,
            renews,
            failover_ends: None,
            probed: None,
        }
    }

    /// Sets the time of the failover that preceded this link, if any.
    pub(in crate::mesh) fn after(self, failover: Option<Instant>) -> Self {
        let failover_ends = failover.filter(|_| self.questions).map(|at| at + FAILOVER_WINDOW);
        Self { failover_ends, ..self }
    }

    /// Records the number of new changes that the node sent.
    pub(in crate::mesh) fn has_news(&mut self, changes: u64) {
        self.news += changes;
        // A reminder may bring only a part of what the node owes, so the pause grows only while nothing comes.
        if changes > 0 {
            self.remind_pause = REMIND_PAUSE_MIN;
        }
    }

    /// Returns the next action that is due, if any.
    pub(in crate::mesh) fn look(&mut self, now: Instant, signs: Signs) -> Option<Care> {
        let answers = signs.answers - std::mem::replace(&mut self.answers_before, signs.answers);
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
            self.asked = Some(now);
            self.listed_before = signs.listed;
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
    pub(in crate::mesh) fn has_no_probe(&mut self) {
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
    pub(in crate::mesh) fn has_no_question(&mut self) {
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
        missed || since > ASK_PAUSE_MAX || signs.left_out && since > ASK_PAUSE_MIN
    }
}

fn is_calm(now: Instant, signs: Signs) -> bool {
    signs.heard.is_none_or(|heard| now - heard > CALM)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A link as the vigil sees it, second by second.
    struct Watched {
        vigil: Vigil,
        began: Instant,
        signs: Signs,
        documents: u64,
    }

    impl Watched {
        fn new(questions: bool, documents: u64) -> Self {
            let began = Instant::now();
            let signs = Signs {
                heard: None,
                listed: 0,
                named: documents,
                frames: 0,
                left_out: false,
                owes: false,
                works: false,
                answers: 0,
            };
            Self { vigil: Vigil::new(began, questions, true), began, signs, documents }
        }

        /// Returns what is due in a span of seconds, with its second. The node answers whatever it is asked if `answers`.
        fn watch(&mut self, seconds: std::ops::Range<u32>, answers: bool) -> Vec<(u32, Care)> {
            let mut seen = Vec::new();
            for second in seconds {
                let now = self.began + SECOND * second;
                let Some(care) = self.vigil.look(now, self.signs) else { continue };
                seen.push((second, care));
                if care == Care::Ask {
                    self.signs.left_out = false;
                }
                if answers && self.documents > 0 {
                    self.signs.heard = Some(now + SECOND / 2);
                    self.signs.listed += if care == Care::Ask { self.documents } else { 0 };
                }
            }
            seen
        }
    }

    #[test]
    fn node_where_nothing_happens_is_asked_once_and_questioned_ever_less() {
        let mut link = Watched::new(true, 500);
        let hour = link.watch(0..3600, true);
        assert_eq!(hour[0], (0, Care::Ask));
        assert!(hour[1..].iter().all(|(_, care)| *care == Care::Question), "{hour:?}");
        assert!(hour.len() < 40, "{} questions in an hour", hour.len());
        assert!(hour.iter().filter(|(second, _)| *second > 1200).count() < 10, "{hour:?}");
    }

    #[test]
    fn node_that_falls_silent_is_dialled_anew_within_seconds() {
        let mut link = Watched::new(true, 3);
        link.watch(0..30, true);
        let after = link.watch(30..60, false);
        let (second, _) = after.iter().find(|(_, care)| *care == Care::Unanswered).unwrap();
        assert!(*second < 50, "{after:?}");
    }

    fn after_failover() -> Watched {
        let mut link = Watched::new(true, 3);
        link.vigil = Vigil::new(link.began, true, true).after(Some(link.began));
        link
    }

    #[test]
    fn connection_dropped_after_a_failover_is_closed_within_three_seconds() {
        for dropped in 25..36 {
            let mut link = after_failover();
            link.vigil.has_news(1);
            link.watch(0..dropped, true);
            let expected = [(dropped, Care::Probe), (dropped + 2, Care::Unanswered)];
            assert_eq!(link.watch(dropped..dropped + 3, false), expected);
        }
    }

    #[test]
    fn slow_node_keeps_its_link_after_a_failover_and_probing_ends() {
        let mut link = after_failover();
        link.watch(0..10, true);
        assert_eq!(link.watch(10..11, false), [(10, Care::Probe)]);
        link.signs.works = true;
        assert_eq!(link.watch(11..20, false), []);
        link.signs.works = false;
        link.signs.heard = Some(link.began + SECOND * 20);
        let later = link.watch(20..100, true);
        assert!(later.iter().all(|(second, care)| (*care == Care::Probe) == (*second < 40)));
    }

    #[test]
    fn node_without_a_document_to_ask_about_is_asked_for_everything_and_must_answer_that() {
        let mut link = Watched::new(true, 3);
        link.watch(0..1, true);
        assert_eq!(link.watch(1..7, false), [(6, Care::Question)]);
        link.vigil.has_no_question();
        assert_eq!(link.watch(7..8, false), [(7, Care::Ask)]);
        assert_eq!(link.watch(8..15, false), [(14, Care::Unanswered)]);
    }

    #[test]
    fn node_that_takes_long_to_list_what_it_has_is_left_in_peace() {
        let mut link = Watched::new(true, 100_000);
        link.watch(0..1, false);
        link.signs.heard = Some(link.began + SECOND);
        assert_eq!(link.watch(1..120, false), []);
        assert_eq!(link.watch(120..122, true), [(120, Care::Question)]);
    }

    #[test]
    fn question_behind_many_answers_waits_as_long_as_the_node_takes_them() {
        let mut link = Watched::new(true, 3);
        link.watch(0..1, true);
        assert_eq!(link.watch(1..7, false), [(6, Care::Question)]);
        for second in 7..60 {
            link.signs.answers += 1;
            assert_eq!(link.watch(second..second + 1, false), []);
        }
        assert_eq!(link.watch(60..67, false), [(66, Care::Unanswered)]);
    }

    #[test]
    fn node_that_prepares_its_first_list_keeps_its_link() {
        let mut link = Watched::new(true, 0);
        link.signs.works = true;
        assert_eq!(link.watch(0..120, false), [(0, Care::Ask)]);
        assert_eq!(link.watch(120..121, false), [(120, Care::Unheard)]);
    }

    #[test]
    fn news_are_followed_by_one_request_for_what_was_held_back() {
        let mut link = Watched::new(false, 1000);
        link.watch(0..1, true);
        link.vigil.has_news(1);
        link.signs.heard = Some(link.began + SECOND * 100);
        assert_eq!(link.watch(1..3000, true), [(104, Care::Ask)]);
        // So much at once is more than nodes send: the rest was dropped.
        link.signs.frames += BURST;
        assert_eq!(link.watch(3000..3100, true), [(3000, Care::Ask)]);
    }

    #[test]
    fn changes_in_batches_do_not_put_off_the_request_for_what_was_held_back() {
        let mut link = Watched::new(false, 500);
        link.watch(0..1, true);
        link.signs.listed += 10_000;
        link.vigil.has_news(10_000);
        assert_eq!(link.watch(1..600, true), [(31, Care::Ask)]);
    }

    #[test]
    fn link_on_which_nothing_was_heard_is_made_anew_once() {
        let mut link = Watched::new(true, 0);
        assert_eq!(link.watch(0..37, true), [(0, Care::Ask), (36, Care::Unheard)]);
        let mut renewed = Watched::new(true, 0);
        renewed.vigil.renews = false;
        assert_eq!(renewed.watch(0..3000, true), [(0, Care::Ask)]);
    }

    #[test]
    fn node_is_reminded_of_what_it_announced_ever_less() {
        let mut link = Watched::new(false, 5);
        link.watch(0..1, true);
        link.signs.owes = true;
        let reminded = [6, 17, 38].map(|second| (second, Care::Remind));
        assert_eq!(link.watch(1..60, false), reminded);
    }

    #[test]
    fn node_that_brought_a_part_is_soon_reminded_of_the_rest() {
        let mut link = Watched::new(false, 5);
        link.watch(0..1, true);
        link.signs.owes = true;
        assert_eq!(link.watch(1..18, false), [(6, Care::Remind), (17, Care::Remind)]);
        link.vigil.has_news(1);
        assert_eq!(link.watch(18..25, false), [(23, Care::Remind)]);
    }

    #[test]
    fn answers_that_were_left_out_are_asked_for_again() {
        let mut link = Watched::new(false, 5);
        link.watch(0..1, true);
        link.signs.left_out = true;
        assert_eq!(link.watch(1..40, true), [(31, Care::Ask)]);
    }
}

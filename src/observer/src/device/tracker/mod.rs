//! Everything that the gateway keeps about one device across its connections, and the requests that follow from it.

mod classify;
mod summary;

use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use super::account::Account;
use super::check::{Check, Index, Response, position_of};
use super::checker::{Cause, Checker, Sentinel};
use super::cooldowns::Cooldowns;
use super::excess::Excess;
use super::liveness::{LinkTraits, Liveness, Verdict};
use super::meter::{Meter, Pace, Sample};
use super::outstanding::{Outstanding, Pending, Source};
use super::positions::Held;
use super::schedule::Need;
use super::timing::{IDLE_TIMEOUT, POLL_INTERVAL, PUSH_COOLDOWN, SPREAD_TIME};
use super::{Action, Effect, Handling, Mention, expires};
use crate::memory::MemoryBudget;
use crate::moment::Moment;
use crate::reply::LinkId;
pub(crate) use summary::DeviceSummary;

/// How long after connecting a device still pushes its backlog, in frames that look like live writes. On a slow link,
/// that lasts until the link is no longer busy.
pub(crate) const OPENING_TIME: Duration = SPREAD_TIME;
/// How long the first request waits for that push to end, on a local network and on other links.
const FIRST_REQUEST_DELAY_MAX: (Duration, Duration) = (PUSH_COOLDOWN, OPENING_TIME);
/// Live writes may take half of a link, which is this part of a window per round. More are a backlog.
const LIVE_WINDOW_DIVISOR: usize = 6;
/// How long requests wait while the device pushes a backlog, which may make them unnecessary.
const BACKLOG_WAIT_MAX: Duration = IDLE_TIMEOUT.saturating_mul(2);
/// Maximum number of documents per round of reminders.
const REMINDERS_MAX: usize = 256;
/// How long a document is requested before a list has to show whether the device still has it.
const REMINDED_TIME_MAX: Duration = IDLE_TIMEOUT.saturating_mul(2);
/// With this many replies queued, a device hasn't caught up. Each makes it push that document again, which exhausts
/// its rate limit.
pub(super) const QUEUED_REPLIES_MAX: u64 = 100;

/// The link on which a device's documents are requested.
struct Connection {
    link: LinkId,
    opened_at: Instant,
    is_opening: bool,
    may_request: bool,
    /// Whether a round has passed since the last search for due work, which reads the whole record.
    has_new_round: bool,
    /// The sample of the last round, and its time.
    last: (Sample, Instant),
    /// The frames that were in transit in both of the last two rounds, or that belong to a list.
    late_frames: u64,
    /// The pushes beyond the link's share for live writes, and the critical ones among this round's.
    excess_pushes: usize,
    critical_pushes: usize,
    /// When the last request was sent, or else the link opened.
    requested_at: Instant,
    liveness: Liveness,
    cooldowns: Cooldowns,
}

/// One device.
pub(super) struct Tracker {
    pub(super) outstanding: Outstanding,
    pub(super) checker: Checker,
    pub(super) account: Account,
    /// The open links, oldest first. There are two while a device moves, or if its key was copied.
    pub(super) links: Vec<LinkId>,
    /// Until when a device that was connected to the previous leader counts as being checked.
    pub(super) awaited_until: Option<Instant>,
    pub(super) meter: Meter,
    pub(super) held: Held,
    /// The outstanding documents that a check didn't find on the device.
    pub(super) vanished: Vec<DocumentKey>,
    excess: Excess,
    connection: Option<Connection>,
    memory: MemoryBudget,
}

impl Tracker {
    pub(super) fn new(memory: &MemoryBudget, jitter: u8, now: Instant) -> Self {
        Self {
            outstanding: Outstanding::new(memory),
            checker: Checker::new(memory.clone(), jitter, now),
            account: Account::default(),
            links: Vec::new(),
            awaited_until: None,
            meter: Meter::new(),
            held: Held::new(memory),
            vanished: Vec::new(),
            excess: Excess::default(),
            connection: None,
            memory: memory.clone(),
        }
    }

    /// Returns the link on which documents are requested.
    pub(super) fn primary(&self) -> Option<LinkId> {
        self.connection.as_ref().map(|connection| connection.link)
    }

    /// Makes a link the primary one, and starts the check that the time without it requires.
    pub(super) fn attach(
        &mut self,
        link: LinkId,
        traits: LinkTraits,
        sample: Sample,
        moment: Moment,
    ) {
        let now = moment.instant;
        (self.awaited_until, self.account.report.outstanding_sample) = (None, None);
        self.meter.connect(sample.stats.round_trip);
        self.checker.connect(sample.stats.reconciliations, moment);
        self.connection = Some(Connection {
            link,
            opened_at: now,
            is_opening: true,
            may_request: false,
            has_new_round: false,
            last: (sample, now),
            late_frames: 0,
            excess_pushes: 0,
            critical_pushes: 0,
            requested_at: now,
            liveness: Liveness::new(traits, now),
            cooldowns: Cooldowns::new(&self.memory),
        });
    }

    /// Records that a link has closed, and counts what it left undelivered.
    pub(super) fn detach(&mut self, link: LinkId, sample: &Sample, now: Instant) {
        let Some(connection) = self.connection.take_if(|connection| connection.link == link) else {
            return self.suspect(now);
        };
        let abandoned = sample.stats.frames_abandoned - connection.last.0.stats.frames_abandoned;
        let lost = self.checker.disconnect(sample.in_transit() + abandoned, &mut self.meter, now);
        // Nothing tells how much a device didn't get to announce.
        let was_cut_short =
            self.checker.schedule.has_lost_writes() || self.checker.has_unknown_losses();
        self.outstanding.unnamed = self.outstanding.unnamed.max(lost).max(was_cut_short.into());
    }

    /// Records that another connection to the device has ended.
    pub(super) fn suspect(&mut self, now: Instant) {
        if let Some(connection) = &mut self.connection {
            connection.liveness.suspect(now);
        }
    }

    /// Whether the device pushes more than live writes may take of its link. A backlog looks like any other push.
    fn is_pushing_backlog(&self) -> bool {
        let connection = self.connection.as_ref().zip(self.meter.window());
        connection.is_some_and(|(connection, window)| connection.excess_pushes >= window)
    }

    /// Records what became of a message.
    pub(super) fn record_message(
        &mut self,
        document: &DocumentKey,
        (mention, handling): (Mention, Handling),
        Effect { pending, has_events, is_change, is_irregular }: Effect,
        now: Instant,
    ) {
        if is_change || has_events {
            self.excess.record_change(mention.bytes);
        }
        let is_announced = matches!(pending, Some(Pending::Requested(_) | Pending::Deferred));
        let is_news = has_events || is_announced && !handling.is_response;
        if has_events {
            // Progress restarts the entry's clock.
            self.outstanding.remove(document);
        }
        self.record_pending(document, pending, handling.source, now);
        let link = handling.source.link;
        let Some(connection) = self.connection.as_mut().filter(|one| one.link == link) else {
            return;
        };
        connection.liveness.has_documents = true;
        if has_events {
            connection.liveness.record_progress();
        }
        let has_content = mention.is_snapshot || has_events;
        self.meter.record_message(mention.bytes, handling.is_listed, has_content);
        if handling.is_listed && self.checker.is_waiting() {
            self.checker.record_listed(is_news, now);
            if let Some(position) = handling.position {
                connection.cooldowns.record_listed(position, now);
            }
        } else if is_news || !handling.is_listed {
            self.checker.schedule.record_message(handling.is_response, is_news);
            let is_push = !handling.is_response && (is_news || mention.is_snapshot);
            if is_push && is_news {
                connection.cooldowns.record_push(|| position_of(document), is_irregular, now);
            }
            connection.excess_pushes += usize::from(is_push);
            connection.critical_pushes += usize::from(is_push && handling.is_critical);
            let is_unprobed = is_push && !handling.source.needs_probe;
            if is_unprobed && !connection.is_opening {
                self.checker.schedule.raise(Need::Precaution);
            }
            // A check takes the place of that precaution, but skips the documents that the device has pushed.
            let is_left_to_check = connection.is_opening || self.checker.is_starting();
            if is_unprobed && is_news && is_left_to_check {
                connection.cooldowns.expose(position_of(document));
            }
        }
        if handling.position.is_some() || self.checker.sentinel.is_none() {
            let position = handling.position.unwrap_or_else(|| position_of(document));
            let sentinel = Sentinel { expires: expires(document), bytes: mention.bytes, position };
            self.checker.sentinel = Some(self.checker.sentinel.unwrap_or(sentinel).min(sentinel));
        }
        if let Some((check, position)) = self.checker.check_mut().zip(handling.position) {
            check.record_report(position, is_news);
            check.probed +=
                usize::from(is_news && handling.is_listed && handling.source.needs_probe);
            if is_news && !handling.is_response {
                self.outstanding.unnamed -= u64::from(self.outstanding.unnamed > 1);
            }
        }
    }

    /// Records why a document isn't stored, or that it is.
    pub(super) fn record_pending(
        &mut self,
        document: &DocumentKey,
        pending: Option<Pending>,
        source: Source,
        now: Instant,
    ) {
        match pending {
            None => self.outstanding.remove(document),
            Some(pending) => {
                if !self.outstanding.insert(document, pending, source, now) {
                    self.checker.schedule.raise(Need::Owed);
                }
            }
        }
    }

    /// Whether a request may be as large as the device likes.
    pub(super) fn is_unlimited(&self, now: Moment) -> bool {
        self.meter.is_local() && self.account.remaining_bytes(now.unix_ms).is_none()
    }

    /// Handles a reconciliation response.
    pub(super) fn take_response(&mut self, response: &Response, index: &Index, now: Moment) {
        self.checker.take_response(response, index, self.is_unlimited(now));
    }

    /// Whether a link's latest traffic counts against the budget.
    pub(super) fn is_charged(&self, link: LinkId, now: Moment) -> bool {
        self.primary() == Some(link) && self.is_transferring(now)
    }

    /// Whether the link has carried a backlog or a check since the last round.
    fn is_transferring(&self, now: Moment) -> bool {
        let has_backlog = |connection: &Connection| {
            connection.last.0.queued_replies > 0
                && self.account.remaining_bytes(now.unix_ms) != Some(0)
        };
        self.checker.is_waiting()
            || self.account.has_reservation()
            || self.connection.as_ref().is_some_and(has_backlog)
    }

    /// Runs the periodic work of the primary link.
    pub(super) fn run_round(&mut self, sample: Sample, moment: Moment, actions: &mut Vec<Action>) {
        let now = moment.instant;
        let is_transferring = self.is_transferring(moment);
        self.judge_traffic(&sample, moment);
        let Some(connection) = &mut self.connection else { return };
        let (before, sampled_at) = std::mem::replace(&mut connection.last, (sample, now));
        let (meter, schedule) = (&mut self.meter, &mut self.checker.schedule);
        meter.record_round((&before.stats, &sample.stats), now - sampled_at, is_transferring, now);
        connection.cooldowns.record_round(meter.timeout(POLL_INTERVAL), now);
        // Only a packet that isn't full shows that a burst has ended, and not merely the link.
        let is_busy = meter.is_busy || meter.is_silent() && schedule.is_bursting();
        schedule.record_round(sample.frames_sent - before.frames_sent, is_busy, now);
        let abandoned = sample.stats.frames_abandoned - before.stats.frames_abandoned;
        if abandoned > 0 {
            self.outstanding.unnamed = self.outstanding.unnamed.max(abandoned);
            schedule.raise(Need::Owed);
        }
        let (age, (local_delay, delay)) = (now - connection.opened_at, FIRST_REQUEST_DELAY_MAX);
        connection.is_opening &= age < OPENING_TIME || meter.is_busy && schedule.is_bursting();
        connection.may_request |=
            !schedule.is_bursting() || age >= if meter.is_local() { local_delay } else { delay };
        (connection.critical_pushes, connection.has_new_round) = (0, true);
        connection.excess_pushes =
            meter.window().filter(|_| meter.is_congested()).map_or(0, |window| {
                connection
                    .excess_pushes
                    .min(2 * window)
                    .saturating_sub(window.div_ceil(LIVE_WINDOW_DIVISOR))
            });
        connection.late_frames = match self.checker.check() {
            Some(check) if check.is_listing_all() => sample.in_transit(),
            check => (sample.in_transit().min(before.in_transit()))
                .saturating_sub(check.map_or(0, Check::page_remainder)),
        };
        let (liveness, is_listing) = (&mut connection.liveness, self.checker.is_waiting());
        actions.extend(liveness.judge((&before, &sample), meter, is_listing, now).map(|verdict| {
            match verdict {
                Verdict::Probe => Action::Probe,
                Verdict::Unresponsive => Action::TimeOut,
                Verdict::Empty => Action::Redial,
            }
        }));
        if let Some(time) = liveness.lost_until(&sample, meter, now) {
            let lost = self.outstanding.requested_until(time).take(REMINDERS_MAX);
            let count = actions.len();
            actions.extend(lost.map(|(link, document)| Action::Remind(link, document.clone())));
            if actions.len() > count {
                liveness.record_reminder(now);
                self.outstanding.give_up_on_requests(REMINDED_TIME_MAX, now);
            }
        }
    }

    /// Compares a round's traffic with the device's changes. A check that is owed explains any, and a local network
    /// can afford any.
    fn judge_traffic(&mut self, sample: &Sample, now: Moment) {
        let Some(Connection { last: (before, at), .. }) = &self.connection else { return };
        let total = |one: &Sample| one.stats.received_bytes + one.stats.sent_bytes;
        let is_explained = self.meter.is_local() || self.checker.cause() >= Some(Cause::Loss);
        let bytes = if is_explained { 0 } else { total(sample).saturating_sub(total(before)) };
        let list_bytes = self.checker.schedule.documents * self.meter.entry_bytes;
        let is_raised = self.excess.record_round(bytes, now.instant - *at, list_bytes);
        let since = &mut self.account.report.excess_since;
        *since = is_raised.then(|| since.unwrap_or(now.unix_ms));
    }

    /// Records that no probe was sent, because the device has no document to probe.
    pub(super) fn cancel_probe(&mut self) {
        if let Some(connection) = &mut self.connection {
            connection.liveness.cancel_probe();
        }
    }

    /// Moves the check on.
    pub(super) fn advance(
        &mut self,
        index: Option<&Index>,
        sample: &Sample,
        moment: Moment,
        actions: &mut Vec<Action>,
    ) {
        let now = moment.instant;
        let Some(connection) = self.connection.as_ref().filter(|one| one.may_request) else {
            return;
        };
        let may_be_forgotten = connection.liveness.may_be_forgotten();
        match self.checker.end_request(sample, &self.meter, now) {
            Some(Action::Redial) if may_be_forgotten => return actions.push(Action::Redial),
            Some(Action::Redial) | None => {}
            Some(action) => actions.push(action),
        }
        if self.checker.is_waiting() {
            return;
        }
        if self.checker.check().is_some_and(|check| check.is_surveyed() && !check.is_keys_only())
            && !self.checker.schedule.has_lost_writes()
        {
            self.outstanding.unnamed = 0;
        }
        let is_complete =
            |check: &&Check| self.held.is_tracked && check.is_full && check.is_finished();
        if let Some(check) = self.checker.check().filter(is_complete) {
            self.held.record_check(check, moment.unix_ms);
        }
        if let Some(checked_at) = self.checker.finish() {
            self.vanished.extend(self.outstanding.remove_refetched());
            actions.extend(self.checker.clear_if_empty());
            self.account.report.checked_at = checked_at.or(self.account.report.checked_at);
            self.meter.is_unreliable &= checked_at.is_none();
        }
        if self.connection.as_mut().is_some_and(|one| std::mem::take(&mut one.has_new_round)) {
            self.start_due_work(moment);
        }
        // A page waits until the previous one's documents have been requested, and a frame's rest has arrived.
        let is_backed_up = self.meter.window().is_some_and(|window| {
            sample.queued_replies >= window as u64 || sample.stats.frames_expected > 0
        });
        let available = self.account.available_bytes(moment.unix_ms);
        let is_pushing_backlog = self.is_pushing_backlog();
        let Some(connection) = &mut self.connection else { return };
        let is_yielding = is_pushing_backlog && now - connection.requested_at < BACKLOG_WAIT_MAX;
        if is_backed_up || is_yielding || available == Some(0) {
            return;
        }
        let page_bytes = [self.meter.page_bytes(), available].into_iter().flatten().min();
        let link = (sample, &self.meter);
        if let Some((request, bytes)) = self.checker.next_request(index, link, page_bytes, now) {
            self.account.reserve(bytes.max(1));
            connection.requested_at = now;
            actions.push(request);
        }
    }

    fn start_due_work(&mut self, now: Moment) {
        let is_unlimited = self.is_unlimited(now);
        match self.account.requested_check().map(Cause::Request) {
            Some(cause) if self.checker.cause() < Some(cause) => {
                self.checker.start(cause, is_unlimited, now);
            }
            _ => self.checker.start_if_due(is_unlimited, now),
        }
        if self.checker.check().is_some_and(Check::is_keys_only) {
            return;
        }
        self.outstanding.refetch_due(
            now.instant,
            |link| !self.links.contains(&link),
            |document, was_dropped| {
                self.checker.check_or_start(now).refetch(position_of(document), !was_dropped);
            },
        );
        let Some(connection) = self.connection.as_mut().filter(|_| self.checker.check().is_none())
        else {
            return;
        };
        let exposed = connection.cooldowns.take_due(self.checker.schedule.patience(), now.instant);
        if !exposed.is_empty() {
            self.checker.list_again(&exposed, is_unlimited, now);
        } else if std::mem::take(&mut self.held.is_due) {
            self.checker.compare_keys(self.held.digest, now);
        }
    }

    /// Returns how fast the device may be sent replies.
    pub(super) fn pace(&self, now: Moment) -> Pace {
        Pace {
            window: self.meter.window(),
            round_trip: self.meter.round_trip(),
            is_over_budget: self.account.remaining_bytes(now.unix_ms) == Some(0),
            is_congested: self.meter.is_congested(),
        }
    }
}

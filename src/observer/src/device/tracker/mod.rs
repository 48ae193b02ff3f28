//! Everything that the gateway keeps about one device across its connections, and the requests that follow from it.

mod classify;
mod messages;
mod planner;
mod summary;

use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use super::Action;
use super::account::Account;
use super::bursts::{Activity, Bursts, Limit};
use super::check::{Check, Index, Response};
use super::checker::{Cause, Checker, Finished};
use super::doubts::Doubts;
use super::excess::Excess;
use super::liveness::{LinkTraits, Liveness, Verdict};
use super::meter::{Meter, Pace, Sample, Traffic};
use super::outstanding::Outstanding;
use super::positions::Held;
use super::rhythm::Rhythm;
use super::timing::{IDLE_TIMEOUT, POLL_INTERVAL, PUSH_COOLDOWN, SPREAD_TIME, reconnect_time};
use crate::memory::MemoryBudget;
use crate::moment::Moment;
use crate::reply::LinkId;
pub(crate) use summary::DeviceSummary;

/// How long after connecting a device still pushes its backlog, in frames that look like live writes. On a slow link,
/// that lasts until the link is no longer busy.
pub(crate) const OPENING_TIME: Duration = SPREAD_TIME;
/// How long the first request waits for that push to end on a local network. Other links wait [`OPENING_TIME`].
const LOCAL_FIRST_REQUEST_DELAY_MAX: Duration = PUSH_COOLDOWN;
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
    sample: Sample,
    sampled_at: Instant,
    /// The frames that were in transit in both of the last two rounds, or that belong to a list.
    late_frames: u64,
    /// The pushes beyond the link's share for live writes, and the critical ones among this round's.
    excess_pushes: usize,
    critical_pushes: usize,
    /// When the last request was sent, or else the link opened.
    requested_at: Instant,
    liveness: Liveness,
    bursts: Bursts,
    rhythm: Rhythm,
}

/// One device.
pub(super) struct Tracker {
    pub(super) outstanding: Outstanding,
    pub(super) doubts: Doubts,
    pub(super) checker: Checker,
    pub(super) account: Account,
    /// The open links, oldest first. There are two while a device moves, or if its key was copied.
    pub(super) links: Vec<LinkId>,
    /// Until when a device counts as being checked, after the previous leader's or this one's link to it has ended.
    pub(super) awaited_until: Option<Instant>,
    pub(super) meter: Meter,
    pub(super) held: Held,
    /// The outstanding documents that a check didn't find on the device.
    pub(super) vanished: Vec<DocumentKey>,
    excess: Excess,
    /// Whether the gateway has closed a link in order to open another.
    was_redialed: bool,
    connection: Option<Connection>,
}

impl Tracker {
    pub(super) fn new(memory: &MemoryBudget, jitter: u8, now: Instant) -> Self {
        Self {
            outstanding: Outstanding::new(memory),
            doubts: Doubts::new(memory),
            checker: Checker::new(memory.clone(), jitter, now),
            account: Account::default(),
            links: Vec::new(),
            awaited_until: None,
            meter: Meter::new(),
            held: Held::new(memory),
            vanished: Vec::new(),
            excess: Excess::default(),
            was_redialed: false,
            connection: None,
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
        mut traits: LinkTraits,
        sample: Sample,
        moment: Moment,
    ) {
        let now = moment.instant;
        // Either the connection to the previous leader has ended, or the device is too slow for the short timeout.
        traits.failover_at.take_if(|_| self.was_redialed);
        let mut liveness = Liveness::new(traits, now);
        if self.awaited_until.take().is_some() {
            liveness.record_takeover(now);
        }
        self.account.report.outstanding_sample = None;
        self.meter.connect(sample.stats.round_trip);
        self.checker.connect(sample.stats.reconciliations, now);
        self.doubts.listed.clear();
        self.doubts.add_probable_loss(now, 0);
        self.start_check(Cause::Connect, moment);
        self.connection = Some(Connection {
            link,
            opened_at: now,
            is_opening: true,
            may_request: false,
            has_new_round: false,
            sample,
            sampled_at: now,
            late_frames: 0,
            excess_pushes: 0,
            critical_pushes: 0,
            requested_at: now,
            liveness,
            bursts: Bursts::new(now),
            rhythm: Rhythm::default(),
        });
    }

    /// Records that a link has closed, and counts what it left undelivered.
    pub(super) fn detach(&mut self, link: LinkId, sample: &Sample, now: Instant) {
        if self.doubts.pushed.close(link) {
            self.doubts.add_possible_loss(now);
        }
        let Some(connection) = self.connection.take_if(|connection| connection.link == link) else {
            return self.suspect(now);
        };
        let abandoned = sample.stats.frames_abandoned - connection.sample.stats.frames_abandoned;
        let lost = self.checker.disconnect(sample.in_transit() + abandoned, &mut self.meter, now);
        // Nothing tells how much a device didn't get to announce.
        let was_cut_short = connection.bursts.is_writing();
        self.doubts.add_probable_loss(now, lost.max(was_cut_short.into()));
        self.doubts.listed.clear();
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
            connection.sample.queued_replies > 0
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
        let before = std::mem::replace(&mut connection.sample, sample);
        let elapsed = now - std::mem::replace(&mut connection.sampled_at, now);
        let frames_sent = sample.frames_sent - before.frames_sent;
        let traffic = if is_transferring {
            Traffic::Transfer
        } else if connection.bursts.is_routine(frames_sent) {
            Traffic::Routine
        } else {
            Traffic::Other
        };
        let meter = &mut self.meter;
        meter.record_round(&before.stats, &sample.stats, elapsed, traffic, now);
        connection.rhythm.record_round(now);
        self.checker.background.earn(elapsed);
        self.doubts.listed.record_round(meter.timeout(POLL_INTERVAL), now);
        let bursts = &mut connection.bursts;
        // Only a packet that isn't full shows that a burst has ended, and not merely the link.
        let is_busy = meter.is_busy || (meter.is_silent() && bursts.is_bursting());
        let activity = bursts.record_round(frames_sent, is_busy);
        let abandoned = sample.stats.frames_abandoned - before.stats.frames_abandoned;
        if abandoned > 0 {
            self.doubts.add_probable_loss(now, abandoned);
        }
        let age = now - connection.opened_at;
        let delay_max = if meter.is_local() { LOCAL_FIRST_REQUEST_DELAY_MAX } else { OPENING_TIME };
        // Until a round trip has passed, silence doesn't show that the device has no backlog to push.
        let has_paused = !bursts.is_bursting() && age >= meter.round_trip();
        connection.may_request |= has_paused || age >= delay_max;
        connection.is_opening &= age < OPENING_TIME || (meter.is_busy && bursts.is_bursting());
        connection.critical_pushes = 0;
        connection.has_new_round = true;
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
        let liveness = &mut connection.liveness;
        let verdict = liveness.judge(&before, &sample, meter, self.checker.quiet_time(), now);
        if liveness.awaits_redial() {
            self.doubts.add_probable_loss(now, 0);
            self.checker.forget_withheld();
        }
        actions.extend(verdict.map(|verdict| match verdict {
            Verdict::Probe => Action::Probe,
            Verdict::Unresponsive => Action::TimeOut,
            Verdict::Unproven => Action::Redial,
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
        if verdict.is_some_and(|verdict| verdict != Verdict::Probe) {
            self.record_redial(now);
        }
        self.record_activity(activity, moment);
    }

    /// Records that the gateway closes the link. The device is still there, and may have writes that it couldn't push.
    fn record_redial(&mut self, now: Instant) {
        self.was_redialed = true;
        self.awaited_until = Some(now + reconnect_time(self.meter.round_trip()));
        self.doubts.add_probable_loss(now, 0);
    }

    /// Adds the doubt that follows from a round's pushes.
    fn record_activity(&mut self, activity: Activity, now: Moment) {
        let Activity { limit, pushes, changes, is_bulk, until } = activity;
        let schedule = &self.checker.schedule;
        // A check that follows the device's offers causes more of them, and so would never be the last.
        let expects_offers = self.checker.is_starting() || schedule.expects_offers(now.instant);
        let is_strained = limit == Limit::Strained && !expects_offers;
        let is_cheap = self.is_unlimited(now) && changes > 0 && schedule.is_cheap(changes);
        let is_suspect = (is_bulk || is_cheap) && !self.checker.is_starting();
        if limit == Limit::Exceeded {
            self.doubts.add_probable_loss(until, 1);
        } else if is_strained || is_suspect {
            self.doubts.add_possible_loss(until);
        }
        let has_possible_loss = self.doubts.possible_loss_until().is_some();
        self.checker.schedule.record_round(pushes, has_possible_loss, now.instant);
    }

    /// Compares a round's traffic with the device's changes. An urgent check explains any, and a local network
    /// can afford any.
    fn judge_traffic(&mut self, sample: &Sample, now: Moment) {
        let Some(Connection { sample: before, sampled_at, .. }) = &self.connection else { return };
        let total = |one: &Sample| one.stats.received_bytes + one.stats.sent_bytes;
        let is_explained = self.meter.is_local()
            || self.doubts.probable_loss_until().is_some()
            || self.checker.cause() >= Some(Cause::Connect);
        let bytes = if is_explained { 0 } else { total(sample).saturating_sub(total(before)) };
        let list_bytes = self.checker.schedule.documents * self.meter.entry_bytes;
        let is_raised = self.excess.record_round(bytes, now.instant - *sampled_at, list_bytes);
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
        let Some(Connection { may_request: true, liveness, .. }) = &mut self.connection else {
            return;
        };
        if liveness.is_in_doubt(now) {
            return;
        }
        match self.checker.end_request(sample, &self.meter, now) {
            Some(Action::Redial) if liveness.may_be_forgotten() => {
                if liveness.record_silence(now) {
                    self.record_redial(now);
                    actions.push(Action::Redial);
                }
                return;
            }
            Some(Action::Redial) | None => {}
            Some(action) => actions.push(action),
        }
        if self.checker.is_waiting() {
            return;
        }
        if let Some(began_at) = self.checker.surveyed_since() {
            self.doubts.record_survey(began_at);
        }
        let is_complete =
            |check: &&Check| self.held.is_tracked && check.is_full && check.is_finished();
        if let Some(check) = self.checker.check().filter(is_complete) {
            self.held.record_check(check, moment.unix_ms);
        }
        if let Some(Finished { checked_at, began_at }) = self.checker.finish(now) {
            began_at.into_iter().for_each(|began_at| self.doubts.record_check(began_at));
            self.doubts.listed.record_check_end();
            self.vanished.extend(self.outstanding.remove_refetched());
            actions.extend(self.checker.clear_if_empty());
            self.account.report.checked_at = checked_at.or(self.account.report.checked_at);
            self.meter.is_unreliable &= checked_at.is_none();
        }
        if self.connection.as_mut().is_some_and(|one| std::mem::take(&mut one.has_new_round)) {
            self.plan(moment);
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
        if let Some((request, bytes)) =
            self.checker.next_request(index, sample, &self.meter, page_bytes, now)
        {
            self.account.reserve(bytes.max(1));
            connection.requested_at = now;
            actions.push(request);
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

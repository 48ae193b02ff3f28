//! Runs a device's checks: sends their requests one at a time, and times those out.
//!
//! A device whose circuit breaker has opened keeps its connection and pushes nothing, just like an idle one. Only a
//! missing list tells them apart, so a spot check asks for one small document between checks.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Action;
use super::background::BackgroundTime;
use super::check::{Check, Index, Limits, NextRequest, Outcome, Response};
use super::meter::{Meter, Sample};
use super::schedule::Schedule;
use super::timing::{POLL_INTERVAL, REORDER_WINDOW};
use crate::memory::MemoryBudget;
use crate::moment::Moment;

/// How long a device may take to send a list after it has processed the request.
const RESPONSE_TIMEOUT: Duration = POLL_INTERVAL.saturating_add(REORDER_WINDOW);
/// How much that grows per document, for devices that close the request's stream before they prepare the list.
const RESPONSE_TIMEOUT_PER_DOCUMENT: Duration = Duration::from_millis(1);
/// How long a request may be without progress while the device keeps its stream open.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The number of withheld lists in a row after which the device is redialed and asked for its whole list. If it
/// withholds that too, its circuit breaker is open.
const WITHHELD_BEFORE_REDIAL: u32 = 2;
/// How long a device that doesn't push is left alone.
const NOT_PUSHING_DELAY: Duration = Duration::from_secs(60);
/// How often one small document is fetched, to detect a device that has stopped pushing.
const SPOT_CHECK_INTERVAL: Duration = Duration::from_secs(900);
/// The size from which a document is fetched less often than that.
const SPOT_CHECK_BYTES: usize = 2048;

/// Why a full check starts.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Cause {
    /// The device may have dropped writes.
    Precaution,
    /// The device has probably dropped writes, or hasn't been checked for too long.
    Doubt,
    Connect,
    /// An operator asked for it at this Unix time in ms, so it doesn't wait for background time.
    Request(u64),
}

/// The current check, with its history.
struct Pass {
    check: Check,
    /// `None` for a partial check.
    cause: Option<Cause>,
    /// The Unix times in ms at which the check began, and at which it was last restarted.
    started_at: u64,
    restarted_at: u64,
    /// The age of the oldest evidence since that restart: its first request, or a push that came earlier and spares it one.
    began_at: Option<Instant>,
    /// Whether the device has yet to respond since that restart.
    is_new: bool,
}

/// A pass over the documents that has ended.
pub(super) struct Finished {
    /// The Unix time in ms since which the device has reported all documents; `None` after a partial check.
    pub checked_at: Option<u64>,
    /// The time up to which it has removed all doubts; `None` if it hasn't, or if another pass follows.
    pub began_at: Option<Instant>,
}

/// The request in flight.
struct Flight {
    sent_at: Instant,
    is_background: bool,
    /// The link's count of batch entries at that time.
    entries_before: u64,
    /// How long the response could have arrived and hasn't, up to `judged_at`. Other traffic only pauses this clock,
    /// because a device's polls are more frequent than the timeout.
    quiet_time: Duration,
    judged_at: Instant,
    progress_at: Instant,
    /// The listed documents, and how many of them were new or updated.
    listed: u64,
    update: u64,
}

impl Flight {
    /// Returns the background time that the request has used. An outage prolongs it without using the link.
    fn cost(&self, meter: &Meter, now: Instant) -> Duration {
        let elapsed = now - self.sent_at;
        meter.transfer_time(self.listed).map_or(elapsed, |time| time.min(elapsed))
    }

    fn charge(&self, background: &mut BackgroundTime, meter: &Meter, now: Instant) {
        if self.is_background {
            background.charge(self.cost(meter, now), self.listed, self.update, meter.is_local());
        }
    }
}

/// The document for spot checks. Ordered so that the best is the least.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Sentinel {
    pub expires: bool,
    pub bytes: usize,
    pub position: u64,
}

/// The checks of one device.
pub(super) struct Checker {
    pub(super) schedule: Schedule,
    pub(super) background: BackgroundTime,
    memory: MemoryBudget,
    pass: Option<Pass>,
    flight: Option<Flight>,
    /// The number of requests sent on the current link.
    requests: u64,
    /// The number of lists in a row that the device didn't send.
    withheld: u32,
    /// Until when the device is left alone, if it is reported as not pushing.
    not_pushing: Option<Instant>,
    ignores_fingerprints: bool,
    pub(super) sentinel: Option<Sentinel>,
    listed_at: Instant,
}

impl Checker {
    pub(super) fn new(memory: MemoryBudget, jitter: u8, now: Instant) -> Self {
        Self {
            schedule: Schedule::new(jitter, now),
            background: BackgroundTime::default(),
            memory,
            pass: None,
            flight: None,
            requests: 0,
            withheld: 0,
            not_pushing: None,
            ignores_fingerprints: false,
            sentinel: None,
            listed_at: now,
        }
    }

    pub(super) fn check(&self) -> Option<&Check> {
        self.pass.as_ref().map(|pass| &pass.check)
    }

    pub(super) fn check_mut(&mut self) -> Option<&mut Check> {
        self.pass.as_mut().map(|pass| &mut pass.check)
    }

    /// Returns the current check, and starts a partial one if there is none.
    pub(super) fn check_or_start(&mut self, now: Moment) -> &mut Check {
        &mut self.pass(now).check
    }

    fn pass(&mut self, now: Moment) -> &mut Pass {
        self.pass.get_or_insert_with(|| Pass {
            check: Check::new(&self.memory),
            cause: None,
            started_at: now.unix_ms,
            restarted_at: now.unix_ms,
            began_at: None,
            is_new: false,
        })
    }

    pub(super) fn cause(&self) -> Option<Cause> {
        self.pass.as_ref()?.cause
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.flight.is_some()
    }

    /// Returns for how long the response to the request in flight could have arrived, and hasn't; `None` without a request.
    pub(super) fn quiet_time(&self) -> Option<Duration> {
        let flight = self.flight.as_ref()?;
        Some(flight.quiet_time.saturating_sub(self.preparation_time()))
    }

    /// Returns how long the device may take to prepare a list.
    fn preparation_time(&self) -> Duration {
        let documents = self.check().map_or(0, Check::documents) as u64;
        RESPONSE_TIMEOUT_PER_DOCUMENT.mul_f64(documents.max(self.schedule.documents) as f64)
    }

    /// Whether a check has started to which the device hasn't responded yet.
    pub(super) fn is_starting(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.is_new)
    }

    /// Whether the current check is going to find every write that the device dropped until this time.
    pub(super) fn covers(&self, until: Instant) -> bool {
        let full = self.pass.as_ref().filter(|pass| pass.cause.is_some());
        full.is_some_and(|pass| pass.began_at.is_none_or(|began_at| until <= began_at))
    }

    /// Returns the time of the current check's oldest evidence, once it knows all documents that the gateway lacks.
    pub(super) fn surveyed_since(&self) -> Option<Instant> {
        self.pass
            .as_ref()
            .filter(|pass| pass.check.is_surveyed() && !pass.check.is_keys_only())?
            .began_at
    }

    /// Moves to a new link, on which `requests` have already ended.
    pub(super) fn connect(&mut self, requests: u64, now: Instant) {
        self.flight = None;
        self.requests = requests;
        self.not_pushing = self.not_pushing.map(|_| now);
    }

    /// Ends the request of a lost link, which leaves `undelivered` frames. Returns how many of those are news that the
    /// check doesn't count itself.
    pub(super) fn disconnect(&mut self, undelivered: u64, meter: &mut Meter, now: Instant) -> u64 {
        let Some(flight) = self.flight.take() else { return undelivered };
        let Some(check) = self.check() else { return undelivered };
        let is_listing_all = check.is_listing_all();
        let page_remainder = check.page_remainder();
        flight.charge(&mut self.background, meter, now);
        meter.is_unreliable |= undelivered > 0;
        // In case the device was only slow when it seemed to ignore them.
        self.ignores_fingerprints &= undelivered == 0;
        if !is_listing_all {
            undelivered.saturating_sub(page_remainder)
        } else if 2 * flight.update >= flight.listed {
            undelivered
        } else {
            (undelivered * flight.update).div_ceil(flight.listed)
        }
    }

    /// Drops the check of a disconnected device, and returns the documents that it counted as outstanding.
    pub(super) fn abandon(&mut self) -> u64 {
        self.pass.take().map_or(0, |pass| pass.check.outstanding())
    }

    /// Starts or restarts a full check. With `is_unlimited`, a device whose size is known lists everything at once.
    pub(super) fn start(&mut self, cause: Cause, is_unlimited: bool, now: Moment) {
        self.pass.take_if(|pass| pass.check.is_keys_only());
        let is_first =
            cause == Cause::Connect || (self.cause() == Some(Cause::Connect) && self.is_starting());
        if cause == Cause::Precaution {
            self.schedule.record_precaution();
        }
        self.schedule.record_start(is_first, now.instant);
        let documents = self.schedule.documents;
        let lists_all = self.ignores_fingerprints || (is_unlimited && documents > 0);
        let pass = self.pass(now);
        pass.restarted_at = match cause {
            // The replicated clock may be ahead of this node's.
            Cause::Request(at) => now.unix_ms.max(at),
            _ => now.unix_ms,
        };
        if pass.cause.is_none() || !pass.check.has_reports() {
            pass.started_at = pass.restarted_at;
        }
        pass.cause = pass.cause.max(Some(cause));
        pass.began_at = None;
        pass.is_new = true;
        pass.check.restart();
        if lists_all {
            pass.check.use_whole_list(documents.div_ceil(2) as usize);
        }
    }

    /// Starts a check of the documents whose writes a list may have suppressed.
    pub(super) fn list_again(
        &mut self,
        positions: &BTreeSet<u64>,
        is_unlimited: bool,
        now: Moment,
    ) {
        let is_most = 2 * positions.len() as u64 >= self.schedule.documents;
        let lists_all = self.ignores_fingerprints || (is_unlimited && is_most);
        let pass = self.pass(now);
        positions.iter().for_each(|position| pass.check.refetch(*position, false));
        if lists_all {
            pass.check.use_whole_list(positions.len().div_ceil(2));
        }
    }

    /// Whether the device can describe its documents without listing them.
    pub(super) fn compares_fingerprints(&self) -> bool {
        !self.ignores_fingerprints
    }

    /// Starts to fetch one small document, if no list has shown for a while that the device still pushes.
    pub(super) fn start_spot_check_if_due(&mut self, now: Moment) {
        let is_due = |sentinel: &mut Sentinel| {
            let factor = (sentinel.bytes / SPOT_CHECK_BYTES + 1) as u32;
            // A device that has restarted may push everything before it is asked for a list.
            self.not_pushing.is_some()
                || now.instant - self.listed_at > SPOT_CHECK_INTERVAL * factor
        };
        // If the device still has the document, fetching it makes it the sentinel again.
        if self.pass.is_none()
            && !self.ignores_fingerprints
            && let Some(sentinel) = self.sentinel.take_if(is_due)
        {
            self.check_or_start(now).refetch(sentinel.position, false);
        }
    }

    /// Records that the device has reported its version of a document, which spares the check a request.
    pub(super) fn record_report(&mut self, position: u64, is_news: bool, now: Instant) {
        let Some(pass) = &mut self.pass else { return };
        pass.began_at.get_or_insert(now);
        pass.check.record_report(position, is_news);
    }

    /// Records a listed document.
    pub(super) fn record_listed(&mut self, is_news: bool, now: Instant) {
        if let Some(flight) = &mut self.flight {
            flight.listed += 1;
            flight.update += u64::from(is_news);
            flight.quiet_time = Duration::ZERO;
            flight.judged_at = now;
            flight.progress_at = now;
        }
    }

    /// Handles a reconciliation response.
    pub(super) fn take_response(&mut self, response: &Response, index: &Index, is_unlimited: bool) {
        let Some(pass) = &mut self.pass else { return };
        let Some(has_vanished) = pass.check.take_response(response, index, is_unlimited) else {
            return;
        };
        self.flight = None;
        pass.is_new = false;
        if has_vanished {
            self.withheld = 0;
        }
    }

    /// Ends the request in flight if it is over.
    pub(super) fn end_request(
        &mut self,
        sample: &Sample,
        meter: &Meter,
        now: Instant,
    ) -> Option<Action> {
        let timeout = RESPONSE_TIMEOUT + self.preparation_time();
        let flight = self.flight.as_mut()?;
        let pass = self.pass.as_mut()?;
        let is_drained = sample.stats.reconciliations >= self.requests && sample.in_transit() == 0;
        let elapsed = now - std::mem::replace(&mut flight.judged_at, now);
        // A device with a queue ends its packets in the middle of frames, so the response can't be waiting behind others.
        if is_drained {
            flight.quiet_time += elapsed;
        }
        if sample.in_transit() > 0 {
            flight.progress_at = now;
        }
        let is_quiet = is_drained && flight.quiet_time > meter.timeout(timeout);
        let has_timed_out = is_quiet || now - flight.progress_at > REQUEST_TIMEOUT;
        let entries = sample.stats.entries_announced - flight.entries_before;
        let outcome = pass.check.end_request(entries, is_drained, has_timed_out)?;
        if has_timed_out {
            self.requests = sample.stats.reconciliations;
        } else {
            flight.charge(&mut self.background, meter, now);
        }
        self.flight = None;
        match outcome {
            Outcome::Empty => None,
            Outcome::Unsupported => {
                self.ignores_fingerprints = is_quiet;
                None
            }
            Outcome::Listed => {
                self.withheld = 0;
                self.listed_at = now;
                self.not_pushing.take().map(|_| Action::RecordPushing(true))
            }
            Outcome::Withheld => self.escalate(now),
        }
    }

    /// Handles a withheld list. The documents may have expired, the device may have lost track of the link or ignore
    /// ranges, or its circuit breaker may be open.
    fn escalate(&mut self, now: Instant) -> Option<Action> {
        self.withheld += 1;
        if self.withheld > WITHHELD_BEFORE_REDIAL {
            self.withheld = 0;
            self.not_pushing = Some(now + NOT_PUSHING_DELAY);
            return Some(Action::RecordPushing(false));
        }
        (self.withheld == WITHHELD_BEFORE_REDIAL && self.not_pushing.is_none())
            .then_some(Action::Redial)
    }

    /// Records that the missing lists may have gone to a dead connection, and so say nothing about the device.
    pub(super) fn forget_withheld(&mut self) {
        self.withheld = 0;
    }

    /// Ends the current pass if it is finished.
    pub(super) fn finish(&mut self, now: Instant) -> Option<Finished> {
        let pass = self.pass.as_mut().filter(|pass| pass.check.is_finished())?;
        if pass.check.is_keys_only() {
            self.pass = None;
            return Some(Finished { checked_at: None, began_at: None });
        }
        let has_more = pass.check.repeat_stale();
        let checked_at = if has_more { pass.started_at } else { pass.restarted_at };
        let checked_at = pass.check.is_full.then_some(checked_at);
        if pass.check.is_full {
            self.schedule.record_end(pass.check.documents() as u64, now);
        }
        let began_at = pass.began_at.filter(|_| pass.check.is_full && !has_more);
        pass.started_at = pass.restarted_at;
        self.pass.take_if(|_| !has_more);
        self.withheld = 0;
        Some(Finished { checked_at, began_at })
    }

    /// Stops reporting a device as not pushing if it has nothing to push. Call it after a check has finished.
    pub(super) fn clear_if_empty(&mut self) -> Option<Action> {
        let is_empty = self.pass.is_none() && self.schedule.documents == 0;
        self.not_pushing.take_if(|_| is_empty).map(|_| Action::RecordPushing(true))
    }

    /// Returns the next request with its expected cost, unless it has to wait.
    pub(super) fn next_request(
        &mut self,
        index: Option<&Index>,
        sample: &Sample,
        meter: &Meter,
        page_bytes: Option<u64>,
        now: Instant,
    ) -> Option<(Action, u64)> {
        let is_paused = self.not_pushing.is_some_and(|until| now < until);
        let pass = self.pass.as_mut().filter(|_| !is_paused)?;
        if self.withheld == WITHHELD_BEFORE_REDIAL && pass.check.is_addressable() {
            pass.check.use_whole_list(1);
        }
        let limits = Limits {
            page_bytes,
            entry_bytes: meter.entry_bytes,
            document_bytes: meter.document_bytes,
            may_use_background: matches!(pass.cause, Some(Cause::Request(_)))
                || self.background.is_available(meter.is_local()),
        };
        let NextRequest { frame, is_background, bytes } =
            pass.check.next_request(index, limits, now)?;
        pass.began_at.get_or_insert(now);
        pass.is_new &= !pass.check.is_listing_all();
        self.requests += 1;
        self.flight = Some(Flight {
            sent_at: now,
            is_background: is_background && !matches!(pass.cause, Some(Cause::Request(_))),
            entries_before: sample.stats.entries_announced,
            quiet_time: Duration::ZERO,
            judged_at: now,
            progress_at: now,
            listed: 0,
            update: 0,
        });
        Some((Action::Request(frame), bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_is_not_charged_as_background_time() {
        let sent_at = Instant::now();
        let mut meter = Meter::new();
        meter.connect(Duration::from_millis(400));
        let flight = Flight {
            sent_at,
            is_background: true,
            entries_before: 0,
            quiet_time: Duration::ZERO,
            judged_at: sent_at,
            progress_at: sent_at,
            listed: 1,
            update: 0,
        };
        let cost = |seconds| flight.cost(&meter, sent_at + Duration::from_secs(seconds)).as_secs();
        assert_eq!([cost(1), cost(40)], [1, 3]);
    }
}

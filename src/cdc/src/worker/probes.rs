//! Paces retries while a destination rejects everything.
//!
//! Isolated documents are held, and retried one at a time in rotation, with the backoff of a destination that is down.
//! The first success releases them all. If the window has nothing else to try, a probe is taken from outside it.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use peat_gateway_state::ids::AppId;
use tokio::time::Instant;

use super::Worker;
use super::evidence::Start;
use super::lookahead::Lookahead;
use crate::journal::{Journal, read_blocking};
use crate::sinks::Delivery;

/// Maximum number of documents that are isolated after transient failures without a success in between. Trying each
/// document of the window would flood a destination that is overloaded.
const SEARCHED_DOCUMENTS_MAX: u32 = 64;

/// The held lanes of one sink, and the schedule of their retries.
#[derive(Default)]
pub(super) struct Probes {
    held: VecDeque<usize>,
    /// When to retry next; `None` if no lane is held.
    pub(super) next_at: Option<Instant>,
    /// The number of retries since the last success.
    count: u32,
    /// The number of documents that were isolated without evidence since the last success.
    searched: u32,
    /// The collections that have failed since the last success.
    pub(super) tried: HashSet<(AppId, String)>,
    lookahead: Option<Lookahead>,
    /// At most one probe with an event outside the window. No attempt starts meanwhile, so none can be overtaken.
    pub(super) ahead: FuturesUnordered<BoxFuture<'static, ProbeAhead>>,
}

impl Probes {
    /// Whether another document may be isolated although nothing suggests that it is to blame.
    pub(super) fn take_search_permit(&mut self) -> bool {
        self.searched = self.searched.saturating_add(1);
        self.searched <= SEARCHED_DOCUMENTS_MAX
    }
}

/// The result of probing with an event beyond the window.
pub(super) struct ProbeAhead {
    start: Start,
    is_accepted: bool,
    lookahead: Option<Lookahead>,
}

impl<J: Journal> Worker<J> {
    /// Holds a parked lane, and returns the delay until the next retry of any held lane.
    pub(super) fn hold(&mut self, lane: usize) -> Duration {
        self.probes.held.push_back(lane);
        self.schedule_probe().saturating_duration_since(Instant::now())
    }

    fn schedule_probe(&mut self) -> Instant {
        let Probes { next_at, count, .. } = &mut self.probes;
        *next_at.get_or_insert_with(|| {
            *count = count.saturating_add(1);
            Instant::now() + self.policy.down.delay(*count)
        })
    }

    /// Retries the lane that has been held for longest.
    pub(super) fn probe(&mut self) {
        self.probes.next_at = None;
        if self.attempts.is_empty()
            && self.parked.is_empty()
            && self.probes.ahead.is_empty()
            && self.breaker.half_opens_at(Instant::now()).is_none()
            && !self.lanes.has_ready()
        {
            self.probe_ahead();
            self.probe_behind();
        }
        if let Some(lane) = self.probes.held.pop_front() {
            self.lanes.wake(lane);
        }
        if !self.probes.held.is_empty() {
            self.schedule_probe();
        }
    }

    /// Retries all held lanes, because the destination has accepted something.
    pub(super) fn release_held(&mut self) {
        for lane in std::mem::take(&mut self.probes).held {
            self.lanes.wake(lane);
        }
    }

    /// Repeats the last accepted event, if a newer state waits behind a held one and nothing else can be tried. The
    /// newer state can't be the probe, because its success would overtake an event that only an outage had failed.
    fn probe_behind(&mut self) {
        let queue = &self.dead_letters.queue;
        // If the held state is a dead letter, the newer ones wait in that queue instead of its lane.
        let has_newer = || {
            self.probes.held.iter().any(|lane| self.lanes.queued(*lane) > 1)
                || self.lanes.documents().any(|document| queue.has_waiting_state(&document))
        };
        let is_useful = self.probes.ahead.is_empty() && queue.has_states() && has_newer();
        let is_due =
            |(_, at): &&(_, Instant)| is_useful && at.elapsed() >= self.policy.overlap_wait;
        let Some((accepted, _)) = self.last_accepted.as_ref().filter(is_due) else { return };
        let probe = Delivery { is_letter: true, ..accepted.clone() };
        let (destination, start) = (Arc::clone(&self.destination), self.evidence.start());
        let lookahead = self.probes.lookahead.take();
        self.probes.ahead.push(Box::pin(async move {
            ProbeAhead {
                start,
                is_accepted: destination.deliver(&[probe]).await.is_ok(),
                lookahead,
            }
        }));
    }

    /// Sends an event from beyond the window, if the window is full.
    fn probe_ahead(&mut self) {
        let Some(next) = self.pending.front().filter(|next| !next.is_backfill()) else { return };
        let mut lookahead = self.probes.lookahead.take().unwrap_or_else(|| {
            let blocked = self
                .lanes
                .documents()
                .chain(self.dead_letters.queue.documents().cloned())
                .collect();
            let cursor = self.journal.cursor(&self.sink.org_id, &self.sink.sink_id);
            let through = cursor.ok().and_then(|cursor| cursor.by_content_through);
            let catch_up = through.filter(|through| next.sequence <= *through);
            Lookahead::new(next.sequence - 1, blocked, catch_up)
        });
        let (source, destination) = (Arc::clone(&self.source), Arc::clone(&self.destination));
        let search = read_blocking(&self.journal, move |journal| {
            Ok((lookahead.next(journal, &source)?, lookahead))
        });
        let start = self.evidence.start();
        self.probes.ahead.push(Box::pin(async move {
            // The feed reports a journal that can't be read.
            let (probe, lookahead) = search.await.ok().unzip();
            let is_accepted = match probe.flatten() {
                Some(probe) => destination.deliver(&[probe]).await.is_ok(),
                None => false,
            };
            ProbeAhead { start, is_accepted, lookahead }
        }));
    }

    /// Handles the result of a probe with an event outside the window.
    pub(super) fn finish_probe_ahead(&mut self, probe: ProbeAhead) {
        self.probes.lookahead = probe.lookahead;
        if probe.is_accepted {
            self.evidence.record_success(probe.start);
            self.breaker.record_response(Instant::now());
            self.failed_attempts = 0;
            self.release_held();
        }
    }
}

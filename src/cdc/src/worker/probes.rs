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
use super::lookahead::{BackfillSearch, Lookahead};
use crate::journal::{Journal, read_blocking};
use crate::lanes::{self, DocumentId};
use crate::sinks::{Delivery, Failure, Receipt};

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
    search: Search,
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

/// How far the searches for an event beyond the window have come.
#[derive(Default)]
struct Search {
    journal: Option<Lookahead>,
    backfills: BackfillSearch,
}

/// The result of probing with an event beyond the window.
pub(super) struct ProbeAhead {
    start: Start,
    /// `None` if there was nothing to probe with.
    result: Option<Result<Receipt, Failure>>,
    search: Search,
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

    /// Returns the last accepted event, if a newer state waits behind a held one. The newer state can't be the probe,
    /// because its success would overtake an event that only an outage had failed.
    fn repeated_event(&self) -> Option<Delivery> {
        let queue = &self.dead_letters.queue;
        // If the held state is a dead letter, the newer ones wait in that queue instead of its lane.
        let has_newer = || {
            self.probes.held.iter().any(|lane| self.lanes.queued(*lane) > 1)
                || self.lanes.documents().any(|document| queue.has_waiting_state(&document))
        };
        let (accepted, at) = self.last_accepted.as_ref()?;
        let is_useful =
            at.elapsed() >= self.policy.overlap_wait && queue.has_states() && has_newer();
        is_useful.then(|| Delivery { is_dead_letter: true, ..accepted.clone() })
    }

    /// Returns the documents with undelivered events up to the end of the window.
    fn blocked_documents(&self) -> HashSet<DocumentId> {
        let snapshots = self.pending.iter().filter(|one| one.is_backfill()).map(lanes::document);
        let letters = self.dead_letters.queue.documents().cloned();
        self.lanes.documents().chain(letters).chain(snapshots).collect()
    }

    /// Starts a search of the journal, if the window is full.
    fn lookahead(&self) -> Option<Lookahead> {
        let next = self.pending.front()?;
        let after = if next.is_backfill() { self.pending_through } else { next.sequence - 1 };
        let cursor = self.journal.cursor(&self.sink.org_id, &self.sink.sink_id);
        let through = cursor.ok().and_then(|cursor| cursor.by_content_through);
        Some(Lookahead::new(
            after,
            self.blocked_documents(),
            through.filter(|through| after < *through),
        ))
    }

    /// Sends an event from beyond the window, in the journal or in a backfill, or else one out of turn.
    fn probe_ahead(&mut self) {
        let mut search = std::mem::take(&mut self.probes.search);
        let searches_journal = !self.pending.is_empty();
        if search.journal.is_none() {
            search.journal = self.lookahead();
        }
        let coverage = self.journal.coverage(&self.sink).ok().flatten();
        let backfills = coverage.filter(|coverage| !coverage.backfills.is_empty());
        let backfills = backfills.map(|coverage| (coverage, self.blocked_documents()));
        let repeated = self
            .repeated_event()
            .or_else(|| self.object_probe(self.probes.held.iter().copied(), self.probes.count));
        if !searches_journal && backfills.is_none() && repeated.is_none() {
            self.probes.search = search;
            return;
        }
        let source = Arc::clone(&self.source);
        let acknowledged = self.progress.acknowledged();
        let searching = read_blocking(&self.journal, move |journal| {
            let mut probe = match search.journal.as_mut().filter(|_| searches_journal) {
                Some(lookahead) => lookahead.next(journal, &source)?,
                None => None,
            };
            if let Some((coverage, blocked)) = backfills.filter(|_| probe.is_none()) {
                probe =
                    search.backfills.next(journal, &source, &coverage, &blocked, acknowledged)?;
            }
            Ok((probe, search))
        });
        let destination = Arc::clone(&self.destination);
        let start = self.evidence.start();
        self.probes.ahead.push(Box::pin(async move {
            // The feed reports a journal that can't be read.
            let (probe, search) = searching.await.unwrap_or_default();
            let result = match probe.or(repeated) {
                Some(probe) => Some(destination.deliver(&[probe]).await),
                None => None,
            };
            ProbeAhead { start, result, search }
        }));
    }

    /// Handles the result of a probe with an event outside the window.
    pub(super) fn finish_probe_ahead(&mut self, probe: ProbeAhead) {
        self.probes.search = probe.search;
        match probe.result {
            Some(Ok(_)) => {
                self.evidence.record_success(probe.start);
                self.breaker.record_response(Instant::now());
                self.failed_attempts = 0;
                self.release_held();
            }
            Some(Err(failure)) => {
                if let Some(delay) = self.policy.requested_delay(&failure) {
                    self.breaker.open_for(delay, Instant::now());
                }
            }
            None => {}
        }
    }
}

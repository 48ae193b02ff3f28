//! Paces retries while a destination rejects everything.
//!
//! Isolated documents are held, and retried one at a time in rotation, with the backoff of a destination that is down.
//! The first success releases them all.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use super::Worker;
use super::evidence::Start;
use super::lookahead::Lookahead;
use crate::journal::{Journal, read_blocking};

/// The held lanes of one sink, and the schedule of their retries.
#[derive(Default)]
pub(super) struct Probes {
    held: VecDeque<usize>,
    /// When to retry next; `None` if no lane is held.
    pub(super) next_at: Option<Instant>,
    /// The number of retries since the last success.
    count: u32,
    lookahead: Option<Lookahead>,
    /// At most one probe with an event beyond the window.
    pub(super) ahead: FuturesUnordered<BoxFuture<'static, ProbeAhead>>,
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
        self.probe_ahead();
        if let Some(lane) = self.probes.held.pop_front() {
            self.lanes.wake(lane);
        }
        if !self.probes.held.is_empty() {
            self.schedule_probe();
        }
    }

    /// Retries all held lanes, because the destination has accepted something.
    pub(super) fn release_held(&mut self) {
        // A probe that is still in flight could otherwise arrive after later events of its document.
        for lane in std::mem::take(&mut self.probes).held {
            self.lanes.wake(lane);
        }
    }

    /// Sends an event from beyond the window, if the window is full and nothing in it is making progress.
    fn probe_ahead(&mut self) {
        let is_stuck = self.attempts.is_empty()
            && self.parked.is_empty()
            && !self.lanes.has_ready()
            && self.probes.ahead.is_empty();
        let Some(next) = self.pending.front().filter(|_| is_stuck) else { return };
        let mut lookahead = self.probes.lookahead.take().unwrap_or_else(|| {
            let isolated = self.lanes.isolated().keys();
            let blocked = isolated.chain(self.dead_letters.queue.documents()).cloned().collect();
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

    /// Handles the result of [`Worker::probe_ahead`].
    pub(super) fn finish_probe_ahead(&mut self, probe: ProbeAhead) {
        self.probes.lookahead = probe.lookahead;
        if probe.is_accepted {
            self.evidence.record_success(probe.start);
            self.release_held();
        }
    }
}

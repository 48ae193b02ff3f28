//! The worker's periodic duties: measures its lag, and retries or gives up on what has been waiting.

use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::record::{Cursor, HaltCause};

use super::Worker;
use crate::journal::Journal;

impl<J: Journal> Worker<J> {
    pub(super) fn tick(&mut self) {
        if self.source.renderer.decoder.is_on() {
            self.report_warnings();
        }
        self.report_throttling();
        if self.evidence.presume_bad(self.policy.overlap_wait) {
            self.release_held();
        }
        self.dead_letters.queue.retry_due();
        if self.is_queue_full() {
            self.dead_letters.queue.start_passes();
        }
        self.measure();
    }

    fn is_queue_full(&self) -> bool {
        let blocked = self.pending.front().filter(|next| self.dead_letters.queue.blocks(next));
        self.dead_letters.is_full(blocked.map(|next| next.body.len()).or(self.blocked_event_bytes))
    }

    fn measure(&self) {
        let (acknowledged, ahead) = self.progress.snapshot();
        let cursor = Cursor { acknowledged, ahead, ..Cursor::default() };
        match self.journal.lag(&self.sink.org_id, &cursor) {
            Ok(lag) => {
                let is_idle =
                    lag == 0 && self.lanes.is_empty() && !self.dead_letters.queue.is_draining();
                if is_idle && !self.checks.is_failing() {
                    self.attempt_log.record_recovery();
                }
                self.metrics.lag_events.set(i64::try_from(lag).unwrap_or(i64::MAX));
            }
            Err(error) => tracing::error!(%error, "failed to read the journal bounds"),
        }
        if self.is_queue_full() {
            self.attempt_log.halt(HaltCause::LettersFull);
        }
        let waiting = self.pending.front().map(|delivery| delivery.observed_at);
        let age = self
            .progress
            .oldest_observed_at()
            .or(waiting)
            .map_or(0.0, |at| age_seconds(at, unix_ms()));
        self.metrics.lag_seconds.set(age);
    }
}

pub(super) fn age_seconds(observed_at_ms: u64, now_ms: u64) -> f64 {
    Duration::from_millis(now_ms.saturating_sub(observed_at_ms)).as_secs_f64()
}

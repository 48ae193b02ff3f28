//! Submits a worker's progress to the committer.

use std::time::Duration;

use peat_gateway_state::command::CursorAdvance;
use peat_gateway_state::record::Cursor;
use tokio::time::Instant;

use super::Worker;
use crate::journal::Journal;

/// Minimum interval between progress submissions to the committer. Building a submission costs more than
/// recording an acknowledgment.
const SUBMIT_INTERVAL: Duration = Duration::from_millis(20);

impl<J: Journal> Worker<J> {
    /// Schedules a progress submission.
    pub(super) fn schedule_submit(&mut self) {
        if self.submit_at.is_none() {
            let now = Instant::now();
            let earliest = self.submitted_at.map_or(now, |last| last + SUBMIT_INTERVAL);
            self.submit_at = Some(earliest.max(now));
        }
    }

    pub(super) fn submit(&mut self) {
        self.submit_at = None;
        self.submitted_at = Some(Instant::now());
        let (acknowledged, ahead) = self.progress.snapshot();
        self.metrics.cursor.set(i64::try_from(acknowledged).unwrap_or(i64::MAX));
        self.submitted_checkpoint = self.checkpoint();
        self.commits.submit(CursorAdvance {
            org_id: self.sink.org_id.clone(),
            sink_id: self.sink.sink_id.clone(),
            acknowledged,
            ahead,
            round: self.round,
            checkpoint: self.submitted_checkpoint.clone(),
            delivered: Some(self.delivered),
        });
    }

    pub(super) fn checkpoint(&self) -> Option<String> {
        self.destination.checkpoint()
    }

    pub(super) fn cursor(&self) -> Cursor {
        let (acknowledged, ahead) = self.progress.snapshot();
        Cursor {
            acknowledged,
            ahead,
            round: self.round,
            checkpoint: self.checkpoint(),
            delivered: Some(self.delivered),
            ..Cursor::default()
        }
    }
}

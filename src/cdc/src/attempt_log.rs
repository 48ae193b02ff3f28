//! A sink's attempt log. Collects attempts and failures and reports them to the cluster, so that any node can
//! serve them.
//!
//! Delivery never blocks on a report. If the leader is killed, its unreported attempts are lost from the log.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ReadError;
use peat_gateway_state::command::{ClockJump, SinkUpdate};
use peat_gateway_state::record::{
    ATTEMPTS_KEPT, Attempt, DeliveryFailure, HaltCause, RESPONSE_BYTES_MAX, Sink,
};
use tokio::sync::Notify;

use super::journal::{Journal, WorkError};
use super::milliseconds;
use super::sinks::{Delivery, Failure, Receipt, Settings};

/// A sink is disabled after its destination has been failing for this long (five days) while the cluster was running.
pub const FAILING_MS_MAX: u64 = 5 * 86_400_000;
/// Minimum interval between reports for one sink.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Collects one sink's attempts and failures until they are reported.
pub(crate) struct AttemptLog {
    sink: Sink,
    pending: Mutex<PendingReport>,
    changed: Notify,
}

#[derive(Default)]
struct PendingReport {
    attempts: VecDeque<Attempt>,
    failure: Option<DeliveryFailure>,
    /// Whether an event has failed since the last report.
    has_failed_event: bool,
    halt: Option<HaltCause>,
    /// The result of the latest check, once there has been one.
    warnings: Option<Vec<String>>,
    /// The warnings that follow from the sink's settings.
    own_warnings: Vec<String>,
    /// Whether those are yet to be counted. A report would meanwhile clear the stored ones.
    awaits_own_warnings: bool,
}

impl AttemptLog {
    /// Creates an attempt log from the stored failure, so that a leader change doesn't reset the five-day
    /// limit.
    pub(crate) fn new(sink: Sink, failure: Option<DeliveryFailure>) -> Self {
        Self {
            sink,
            pending: Mutex::new(PendingReport { failure, ..PendingReport::default() }),
            changed: Notify::new(),
        }
    }

    /// Records an attempt.
    pub(crate) fn record_attempt(&self, attempt: Attempt) {
        self.update_pending(|pending| {
            if pending.attempts.len() == ATTEMPTS_KEPT {
                pending.attempts.pop_front();
            }
            pending.attempts.push_back(attempt);
        });
    }

    /// Records that the destination is failing, and the delay until the next attempt.
    pub(crate) fn record_failure(&self, failure: &Failure, delay: Duration) {
        self.record_unavailable(failure, delay);
        self.update_pending(|pending| pending.has_failed_event = true);
    }

    /// Like [`AttemptLog::record_failure`], but never disables the sink, because no event has failed.
    pub(crate) fn record_unavailable(&self, failure: &Failure, delay: Duration) {
        let now = unix_ms();
        self.update_pending(|pending| {
            let since = pending.failure.as_ref().map_or(now, |previous| previous.since);
            let status = failure.status;
            let reason = truncate(&failure.stored_text());
            pending.failure = Some(DeliveryFailure {
                since,
                status,
                reason,
                next_try_at: now + milliseconds(delay),
            });
        });
    }

    /// Clears the destination's failure state.
    pub(crate) fn record_recovery(&self) {
        if self.pending().failure.take().is_some() {
            self.changed.notify_one();
        }
    }

    /// Records the warnings of the latest check.
    pub(crate) fn set_warnings(&self, warnings: Vec<String>) {
        let warnings = Some(warnings.iter().map(|warning| truncate(warning)).collect());
        if self.pending().warnings != warnings {
            self.update_pending(|pending| pending.warnings = warnings);
        }
    }

    /// Keeps the stored warnings until [`AttemptLog::set_own_warnings`] is called.
    pub(crate) fn await_own_warnings(&self) {
        self.pending().awaits_own_warnings = true;
    }

    /// Records the warnings that follow from the sink's settings.
    pub(crate) fn set_own_warnings(&self, warnings: Vec<String>) {
        let is_first = std::mem::take(&mut self.pending().awaits_own_warnings);
        if is_first || self.pending().own_warnings != warnings {
            self.update_pending(|pending| pending.own_warnings = warnings);
        }
    }

    /// Requests that the cluster halt the sink.
    pub(crate) fn halt(&self, cause: HaltCause) {
        self.update_pending(|pending| pending.halt = Some(cause));
    }

    /// Reports new entries to the cluster until the future is dropped.
    pub(crate) async fn report<J: Journal>(&self, journal: &J) -> ! {
        let request = Settings::read(&self.sink.sink_type)
            .map(|settings| truncate(&settings.kind().request()));
        let request = request.unwrap_or_default();
        loop {
            self.changed.notified().await;
            if let Err(error) = self.report_once(journal, &request).await {
                tracing::debug!(sink = %self.sink.sink_id, %error, "failed to report sink status");
                self.changed.notify_one();
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    async fn report_once<J: Journal>(&self, journal: &J, request: &str) -> Result<(), WorkError> {
        self.date_new_failure(journal)?;
        let (update, halt, failing_since) = {
            let mut pending = self.pending();
            let has_failed_event = std::mem::take(&mut pending.has_failed_event);
            let failure = pending.failure.clone();
            let failing_since = failure.as_ref().filter(|_| has_failed_event).map(|one| one.since);
            let attempts = pending
                .attempts
                .drain(..)
                .map(|attempt| Attempt { request: request.to_owned(), ..attempt })
                .collect();
            (
                SinkUpdate::Tried { attempts, last_failure: failure },
                pending.halt.take(),
                failing_since,
            )
        };
        if !is_empty(&update) || self.has_stored_failure(journal) {
            journal.report(&self.sink, update).await?;
        }
        self.report_warnings(journal).await?;
        // If the halt fails to commit, it is requested again for as long as its cause persists.
        match (halt, failing_since) {
            (Some(cause), _) => halt_sink(journal, &self.sink, cause).await,
            (None, Some(since)) if has_failed_too_long(journal, since)? => {
                halt_sink(journal, &self.sink, HaltCause::Failing).await
            }
            (None, _) => Ok(()),
        }
    }

    /// Moves the start of an unreported failure to the cluster's time, if this node's clock was behind that. Otherwise
    /// the correction of the clock would count toward the five days.
    fn date_new_failure<J: Journal>(&self, journal: &J) -> Result<(), WorkError> {
        let stored = journal.cursor(&self.sink.org_id, &self.sink.sink_id).map_err(unreadable)?;
        let now = journal.clock().map_err(unreadable)?;
        if let Some(failure) = &mut self.pending().failure
            && stored.last_failure.is_none_or(|stored| stored.since != failure.since)
            && failure.since + ClockJump::TOLERANCE_MS < now
        {
            failure.since = now;
        }
        Ok(())
    }

    fn has_stored_failure<J: Journal>(&self, journal: &J) -> bool {
        let cursor = journal.cursor(&self.sink.org_id, &self.sink.sink_id);
        !cursor.is_ok_and(|cursor| cursor.last_failure.is_none())
    }

    /// Reports the warnings if they differ from the stored ones.
    async fn report_warnings<J: Journal>(&self, journal: &J) -> Result<(), WorkError> {
        if self.pending().awaits_own_warnings {
            return Ok(());
        }
        let Some(mut warnings) = self.pending().warnings.clone() else { return Ok(()) };
        warnings.splice(..0, self.pending().own_warnings.clone());
        let org = &self.sink.org_id;
        let sink = &self.sink.sink_id;
        let history = journal.history(org, sink).map_err(unreadable)?;
        if history.warnings.unwrap_or_default() == warnings {
            return Ok(());
        }
        for warning in &warnings {
            tracing::warn!(%org, %sink, warning, "the sink's destination needs attention");
        }
        journal.report(&self.sink, SinkUpdate::Warnings(warnings)).await
    }

    fn update_pending(&self, change: impl FnOnce(&mut PendingReport)) {
        change(&mut self.pending());
        self.changed.notify_one();
    }

    fn pending(&self) -> MutexGuard<'_, PendingReport> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the cluster has been running for five days since a failure began. Call it after a report, which makes the
/// cluster record any gap of its clock.
fn has_failed_too_long<J: Journal>(journal: &J, since: u64) -> Result<bool, WorkError> {
    // A gap is recorded together with its end, so the gaps are read second.
    let now = journal.clock().map_err(unreadable)?;
    let off_at = journal.clock_gaps().map_err(unreadable)?.after(since, FAILING_MS_MAX);
    Ok(off_at <= now && !journal.has_clock_jumped())
}

fn unreadable(error: ReadError) -> WorkError {
    WorkError::Retryable(error.to_string())
}

/// Whether an update has neither attempts nor a failure.
fn is_empty(update: &SinkUpdate) -> bool {
    matches!(update, SinkUpdate::Tried { attempts, last_failure: None } if attempts.is_empty())
}

/// Suspends or disables a sink.
pub(crate) async fn halt_sink<J: Journal>(
    journal: &J,
    sink: &Sink,
    cause: HaltCause,
) -> Result<(), WorkError> {
    journal.report(sink, SinkUpdate::Halted(cause)).await?;
    tracing::warn!(
        org = %sink.org_id, sink = %sink.sink_id, cause = cause.word(),
        "delivery to this sink has stopped; run `peat-gateway sink status` for next steps"
    );
    Ok(())
}

/// Builds the record of a completed attempt. The `request` field is left empty.
pub fn attempt(
    batch: &[Delivery],
    result: &Result<Receipt, Failure>,
    duration: Duration,
) -> Attempt {
    let (status, detail) = match result {
        Ok(receipt) => (receipt.status, receipt.detail.clone()),
        Err(failure) => (failure.status, failure.stored_text()),
    };
    Attempt {
        at: unix_ms(),
        duration_ms: milliseconds(duration),
        sequence: batch.first().map_or(0, |first| first.sequence),
        events: batch.len() as u64,
        bytes: batch.iter().map(|event| event.body.len() as u64).sum(),
        request: String::new(),
        delivered: result.is_ok(),
        status,
        answer: truncate(&detail),
        event_id: batch.first().map(|first| first.event_id),
        document: batch.first().map(|first| (first.app.clone(), first.document.clone())),
    }
}

/// Truncates text to the maximum length allowed in a command.
pub(crate) fn truncate(text: &str) -> String {
    text.split_at(text.floor_char_boundary(RESPONSE_BYTES_MAX)).0.to_owned()
}

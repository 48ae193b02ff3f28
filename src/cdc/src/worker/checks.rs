//! Checks a destination periodically, and has the sink rewound if the destination has lost data. (ADR 0045)

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use peat_gateway_api_types::EventOptions;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{CoverageUpdate, SinkUpdate};
use peat_gateway_state::record::PendingRepair;
use tokio::time::Instant;

use super::Worker;
use crate::journal::{Journal, WorkError};
use crate::sinks::{Failure, Loss};

/// Repairs within this period count as repeated.
const REPEAT_PERIOD_MS: u64 = 3_600_000;
/// Number of repeated repairs that start without delay.
const IMMEDIATE_REPAIRS_MAX: usize = 3;
/// Maximum delay before a repeated repair. The delay doubles from one second, so that a destination that keeps losing
/// data isn't sent the whole journal in a loop.
const REPAIR_DELAY_MAX: Duration = Duration::from_secs(64);
/// The warning of a sink that is slow because its destination wants it to be.
const THROTTLED: &str = "the destination throttles this sink, so events arrive late; if the lag keeps growing, raise the \
                         destination's quota or rate limit";

/// The state of one sink's checks.
#[derive(Default)]
pub(super) struct Checks {
    /// At most one check.
    pub(super) running: FuturesUnordered<BoxFuture<'static, Result<Vec<String>, Failure>>>,
    /// When to check next; `None` while a check runs.
    pub(super) next_at: Option<Instant>,
    /// The number of consecutive failed checks.
    failures: u32,
    /// The warnings of the latest check that succeeded.
    warnings: Option<Vec<String>>,
    is_throttled: bool,
    /// A loss that a check or a delivery has found, with its reason. It stops the worker.
    pub(super) loss: Option<(String, Loss)>,
}

impl Checks {
    /// Whether the destination is known to be unavailable. One failure may just be a connection that broke while idle.
    pub(super) fn is_failing(&self) -> bool {
        self.failures > 1
    }
}

impl<J: Journal> Worker<J> {
    /// Starts a check, unless deliveries already show that the destination is down.
    pub(super) fn start_check(&mut self) {
        let now = Instant::now();
        if !self.breaker.admits(usize::MAX, now) && !self.lanes.is_empty() {
            self.checks.next_at = Some(now + self.policy.check_interval);
            return;
        }
        self.checks.next_at = None;
        let destination = Arc::clone(&self.destination);
        self.checks.running.push(Box::pin(async move { destination.check().await }));
    }

    /// Handles the result of a check.
    pub(super) fn finish_check(&mut self, result: Result<Vec<String>, Failure>) {
        let mut delay = self.policy.check_interval;
        match result {
            Ok(warnings) => {
                self.checks.failures = 0;
                self.checks.warnings = Some(warnings);
                self.report_warnings();
                if self.checkpoint() != self.submitted_checkpoint {
                    self.schedule_submit();
                }
            }
            Err(failure) => {
                self.note_loss(&failure);
                self.checks.failures = self.checks.failures.saturating_add(1);
                if self.checks.is_failing() {
                    self.attempt_log.record_unavailable(&failure, delay)
                } else {
                    delay = Duration::ZERO;
                }
            }
        }
        self.checks.next_at = Some(Instant::now() + delay);
    }

    /// Reports the destination's warnings.
    pub(super) fn report_warnings(&self) {
        let Some(mut warnings) = self.checks.warnings.clone() else { return };
        warnings.extend(self.checks.is_throttled.then(|| THROTTLED.to_owned()));
        self.attempt_log.set_warnings(warnings);
    }

    /// Reports when throttling starts or ends. No check runs until the first delivery has succeeded, which may take long.
    pub(super) fn report_throttling(&mut self) {
        let is_throttled =
            self.throttle.is_pacing(Instant::now()) || self.destination.is_throttled();
        if is_throttled != self.checks.is_throttled {
            self.checks.is_throttled = is_throttled;
            self.checks.warnings.get_or_insert_default();
            self.report_warnings();
        }
    }

    /// Remembers the loss that a failure reports, if any.
    pub(super) fn note_loss(&mut self, failure: &Failure) {
        if let Some(loss) = &failure.loss {
            self.checks.loss.get_or_insert_with(|| (failure.reason.clone(), Loss::clone(loss)));
        }
    }

    /// Has the cluster rewind the sink, if its destination has lost data. If that fails, the next worker finds the
    /// loss again, because the checkpoint is unchanged.
    pub(super) async fn request_repair(&mut self) {
        let Some((reason, Loss { from, checkpoint, needs_decision })) = self.checks.loss.take()
        else {
            return;
        };
        let org = &self.sink.org_id;
        let sink = &self.sink.sink_id;
        if EventOptions::of(&self.sink.sink_type).confirm_repairs || needs_decision {
            return self
                .await_confirmation(PendingRepair::new(
                    self.sink.revision,
                    from,
                    reason,
                    checkpoint,
                ))
                .await;
        }
        let delay = self.repair_delay();
        tracing::warn!(%org, %sink, ?from, ?delay, reason, "the destination has lost data; repairing it");
        if !delay.is_zero() {
            self.attempt_log.record_unavailable(&Failure::down(reason.as_str()), delay);
            tokio::time::sleep(delay).await;
        }
        let update = SinkUpdate::Lost { round: self.round, from, reason, checkpoint };
        match self.journal.report(&self.sink, update).await {
            Ok(()) | Err(WorkError::Fenced) => {}
            Err(error) => {
                tracing::warn!(%org, %sink, %error, "failed to start the repair; retrying")
            }
        }
    }

    /// Records a loss, and delivers nothing more. An operator's decision restarts the worker.
    async fn await_confirmation(&mut self, repair: PendingRepair) {
        let org = &self.sink.org_id;
        let sink = &self.sink.sink_id;
        let reason = repair.reason.clone();
        tracing::warn!(%org, %sink, reason, "the destination has lost data; waiting for a decision about its repair");
        match self.journal.report_coverage(&self.sink, CoverageUpdate::Lost(repair)).await {
            Ok(()) => {
                let reason = format!(
                    "delivery waits for `sink repair` or `sink repair --decline`, because {reason}"
                );
                self.attempt_log.record_unavailable(&Failure::down(reason), Duration::ZERO);
                std::future::pending().await
            }
            Err(error) => {
                tracing::warn!(%org, %sink, %error, "failed to record the loss; retrying")
            }
        }
    }

    fn repair_delay(&self) -> Duration {
        let history = self.journal.history(&self.sink.org_id, &self.sink.sink_id);
        let repairs = history.ok().and_then(|history| history.repairs).unwrap_or_default();
        let since = unix_ms().saturating_sub(REPEAT_PERIOD_MS);
        let repeats = repairs.iter().filter(|repair| repair.at >= since).count();
        let doublings = repeats.checked_sub(IMMEDIATE_REPAIRS_MAX);
        doublings.map_or(Duration::ZERO, |n| Duration::from_secs(1 << n).min(REPAIR_DELAY_MAX))
    }
}

//! Adapts the size of a lane's batches to what its destination accepts in time.

use std::time::Duration;

use super::sinks::RESPONSE_TIMEOUT;

/// A batch that takes longer isn't doubled, because twice the time would come close to the timeout.
const SLOW: Duration = Duration::from_secs(RESPONSE_TIMEOUT.as_secs() / 3);
/// Maximum number of successes to wait for before a size that has failed is tried again.
const PATIENCE_MAX: u32 = 32;

/// The number of events in a lane's next batch. It shrinks after any failure, and doubles after a success.
#[derive(Debug, Default)]
pub(crate) struct BatchSize {
    /// `None` until a batch fails.
    limit: Option<usize>,
    /// Whether the limit has grown since the last success.
    is_untested: bool,
    /// The number of successes that precede the next growth. It rises each time growth causes a failure, so that a
    /// destination with a size limit doesn't fail every other batch.
    patience: u32,
    successes: u32,
}

impl BatchSize {
    /// Returns the maximum number of events in the next batch.
    pub(crate) fn limit(&self) -> usize {
        self.limit.unwrap_or(usize::MAX)
    }

    /// Records that a batch of this many events failed.
    pub(crate) fn record_failure(&mut self, events: usize, duration: Duration) {
        let has_grown = std::mem::take(&mut self.is_untested);
        if has_grown {
            self.patience = (self.patience * 2 + 1).min(PATIENCE_MAX);
        }
        // Each step costs a whole timeout, so a search from an untested size takes larger ones.
        let divisor = if duration >= SLOW && !has_grown { 4 } else { 2 };
        self.limit = Some(events.div_ceil(divisor));
        self.successes = 0;
    }

    /// Records that a batch of this many events was delivered.
    pub(crate) fn record_success(&mut self, events: usize, duration: Duration) {
        let Some(limit) = self.limit.as_mut().filter(|limit| events >= **limit) else { return };
        if std::mem::take(&mut self.is_untested) {
            self.patience = 0;
        }
        self.successes = self.successes.saturating_add(1);
        // The time may be a fixed latency, so a slow destination gets a larger batch now and then.
        let is_fast = duration < SLOW || self.successes > PATIENCE_MAX;
        if is_fast && self.successes > self.patience {
            *limit = limit.saturating_mul(2);
            self.is_untested = true;
            self.successes = 0;
        }
    }
}

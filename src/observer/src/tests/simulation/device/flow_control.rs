//! What keeps a device from pushing: the rate limit and the cooldown of peat-mesh's `flow_control.rs`, and the circuit
//! breaker of its `sync_errors.rs`. All three belong to a peer, and outlast its connections.

use std::collections::BTreeMap;
use std::time::Duration;

const TOKENS_MAX: u32 = 100;
const REFILL_TOKENS: u32 = 10;
const REFILL_PERIOD: Duration = Duration::from_millis(100);
pub(in crate::tests::simulation) const COOLDOWN: Duration = Duration::from_millis(100);
/// The default number of consecutive failures that opens the breaker. It then stays open until the device restarts.
pub(in crate::tests::simulation) const FAILURES_MAX: u32 = 5;

/// A device's limits toward the gateway.
pub(super) struct FlowControl {
    tokens: u32,
    refilled_at: Duration,
    sent_at: BTreeMap<String, Duration>,
    listed_at: BTreeMap<String, Duration>,
    failures: u32,
    failures_max: u32,
}

impl FlowControl {
    pub(super) fn new(failures_max: u32) -> Self {
        Self {
            tokens: TOKENS_MAX,
            refilled_at: Duration::ZERO,
            sent_at: BTreeMap::new(),
            listed_at: BTreeMap::new(),
            failures: 0,
            failures_max,
        }
    }

    pub(super) fn is_breaker_open(&self) -> bool {
        self.failures >= self.failures_max
    }

    pub(super) fn open_breaker(&mut self) {
        self.failures = self.failures_max;
    }

    /// Whether a list has just started a document's cooldown.
    pub(super) fn was_just_listed(&self, key: &str, now: Duration) -> bool {
        self.listed_at.get(key).is_some_and(|at| now < *at + COOLDOWN)
    }

    /// Whether a document may be pushed. An attempt during its cooldown uses a token too.
    pub(super) fn admit(&mut self, key: &str, now: Duration) -> bool {
        if self.is_breaker_open() {
            return false;
        }
        self.refill(now);
        let Some(tokens) = self.tokens.checked_sub(1) else { return false };
        self.tokens = tokens;
        self.sent_at.get(key).is_none_or(|at| now >= *at + COOLDOWN)
    }

    /// Records that a document was sent, which starts its cooldown.
    pub(super) fn record_sent(&mut self, key: &str, now: Duration) {
        self.failures = 0;
        self.sent_at.insert(key.to_owned(), now);
    }

    pub(super) fn record_listed(&mut self, key: &str, now: Duration) {
        self.record_sent(key, now);
        self.listed_at.insert(key.to_owned(), now);
    }

    pub(super) fn record_failure(&mut self) {
        self.failures += 1;
    }

    fn refill(&mut self, now: Duration) {
        let periods = (now - self.refilled_at).as_millis() / REFILL_PERIOD.as_millis();
        if periods > 0 {
            let added = periods.min(TOKENS_MAX.into()) as u32 * REFILL_TOKENS;
            self.tokens = (self.tokens + added).min(TOKENS_MAX);
            self.refilled_at = now;
        }
    }
}

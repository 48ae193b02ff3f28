//! Guards requests to a remote key provider with a timeout, a circuit breaker and metrics.
//!
//! ```text
//!   answers ──failure──► pause ──over──► one request tries ──► answers
//!                          ▲                    │ failure
//!                          └────────────────────┘             everybody else is refused at once meanwhile
//! ```

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus::core::Collector;
use prometheus::{
    HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};
use tracing::{info, warn};

use super::trouble::Trouble;

/// How long a provider may take for one answer, a login included; then it counts as unreachable.
pub(super) const PROVIDER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a provider that failed is left alone, before one request tries again.
pub(super) const PROVIDER_PAUSE: Duration = Duration::from_secs(2);
/// The operation that needs no key.
pub(super) const LOG_IN: &str = "log in";
/// Upper bounds of the duration histogram, seconds.
const DURATION_BUCKETS_SECONDS: &[f64] = &[0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 3.0];

/// The metrics of key providers.
#[derive(Clone)]
pub(super) struct Metrics {
    requests: IntCounterVec,
    durations: HistogramVec,
    available: IntGaugeVec,
    /// The number of cached data keys.
    pub(super) data_keys: IntGauge,
    /// Uses of a cached data key.
    pub(super) data_keys_used: IntCounter,
}

impl Metrics {
    /// Creates the metrics, which no scraper sees before [`Metrics::register`].
    pub(super) fn new() -> Self {
        let opts = |name: &str, help: &str| Opts::new(name, help);
        Self {
            requests: IntCounterVec::new(
                opts("peat_key_provider_requests_total", "Requests to key providers, by result"),
                &["key", "operation", "result"],
            )
            .expect("the names are valid"),
            durations: HistogramVec::new(
                HistogramOpts::new(
                    "peat_key_provider_request_duration_seconds",
                    "Time that key providers take for an answer",
                )
                .buckets(DURATION_BUCKETS_SECONDS.to_vec()),
                &["key"],
            )
            .expect("the names are valid and the buckets ascend"),
            available: IntGaugeVec::new(
                opts("peat_key_provider_available", "1 while a key provider answers, 0 else"),
                &["key"],
            )
            .expect("the names are valid"),
            data_keys: IntGauge::new(
                "peat_key_provider_data_keys",
                "Data keys that are at hand without asking a key provider",
            )
            .expect("the name is valid"),
            data_keys_used: IntCounter::new(
                "peat_key_provider_data_keys_used_total",
                "Uses of a data key that was at hand",
            )
            .expect("the name is valid"),
        }
    }

    /// Adds the metrics to the registry that `/metrics` shows.
    pub(super) fn register(&self, registry: &Registry) {
        let collectors: [Box<dyn Collector>; 5] = [
            Box::new(self.requests.clone()),
            Box::new(self.durations.clone()),
            Box::new(self.available.clone()),
            Box::new(self.data_keys.clone()),
            Box::new(self.data_keys_used.clone()),
        ];
        for collector in collectors {
            if let Err(error) = registry.register(collector) {
                tracing::error!(%error, "a metric is not shown: give each node its own registry");
            }
        }
    }
}

/// The state of a provider's current outage.
struct Failing {
    since: Instant,
    trouble: Trouble,
    /// The earliest time for the next request.
    next: Instant,
}

/// The timeout and circuit breaker of one provider.
pub(super) struct Guard {
    key: String,
    failing: Mutex<Option<Failing>>,
    metrics: Metrics,
}

impl Guard {
    /// Creates a guard; `key` names the provider's key in metrics and logs.
    pub(super) fn new(key: String, metrics: Metrics) -> Self {
        metrics.available.with_label_values(&[&key]).set(1);
        Self { key, failing: Mutex::default(), metrics }
    }

    /// Returns the provider's current failure, if any.
    pub(super) fn problem(&self) -> Option<String> {
        let failing = self.lock();
        let Failing { since, trouble, .. } = failing.as_ref()?;
        let seconds = since.elapsed().as_secs();
        Some(match trouble {
            Trouble::Denied(reason) => format!(
                "{} may not be used since {seconds} s: {reason}; what it sealed can't be read any more",
                self.key
            ),
            Trouble::Unavailable(reason) | Trouble::Refused(reason) => {
                format!("{} fails since {seconds} s: {reason}", self.key)
            }
        })
    }

    /// Asks the provider, for at most [`PROVIDER_TIMEOUT`]. Fails at once during the pause after a
    /// failure.
    pub(super) async fn ask<T>(
        &self,
        operation: &'static str,
        request: impl Future<Output = Result<T, Trouble>>,
    ) -> Result<T, Trouble> {
        if let Some(trouble) = self.left_alone() {
            return Err(trouble);
        }
        let began = Instant::now();
        let answer = match tokio::time::timeout(PROVIDER_TIMEOUT, request).await {
            Ok(answer) => answer,
            Err(_) => Err(Trouble::Unavailable(format!(
                "no answer within {} s",
                PROVIDER_TIMEOUT.as_secs()
            ))),
        };
        let result = match &answer {
            Ok(_) => "done",
            Err(Trouble::Refused(_)) => "refused",
            Err(Trouble::Unavailable(_)) => "unavailable",
            Err(Trouble::Denied(_)) => "denied",
        };
        self.metrics.requests.with_label_values(&[&self.key, operation, result]).inc();
        self.metrics
            .durations
            .with_label_values(&[&self.key])
            .observe(began.elapsed().as_secs_f64());
        match &answer {
            Err(trouble @ (Trouble::Unavailable(_) | Trouble::Denied(_))) => self.failed(trouble),
            // A successful login doesn't show that the key may be used again.
            Ok(_) if operation == LOG_IN && self.is_denied() => {}
            _ => self.answered(),
        }
        answer
    }

    /// Returns why the provider isn't asked now; with `None` the caller may try.
    fn left_alone(&self) -> Option<Trouble> {
        let mut failing = self.lock();
        let failing = failing.as_mut()?;
        let now = Instant::now();
        if now < failing.next {
            let later = |reason: &String| format!("{reason}; it is asked again in a moment");
            return Some(match &failing.trouble {
                Trouble::Denied(reason) => Trouble::Denied(later(reason)),
                Trouble::Unavailable(reason) | Trouble::Refused(reason) => {
                    Trouble::Unavailable(later(reason))
                }
            });
        }
        // Other requests are refused until this attempt has ended or timed out.
        failing.next = now + PROVIDER_TIMEOUT + PROVIDER_PAUSE;
        None
    }

    fn is_denied(&self) -> bool {
        self.lock().as_ref().is_some_and(|failing| matches!(failing.trouble, Trouble::Denied(_)))
    }

    fn failed(&self, trouble: &Trouble) {
        let mut failing = self.lock();
        let now = Instant::now();
        let was_denied =
            failing.as_ref().map(|failing| matches!(failing.trouble, Trouble::Denied(_)));
        match trouble {
            Trouble::Denied(reason) if was_denied != Some(true) => {
                warn!(key = self.key, reason, "the key provider doesn't let this node use the key");
            }
            Trouble::Unavailable(reason) if was_denied != Some(false) => {
                warn!(key = self.key, reason, "the key provider doesn't answer");
            }
            _ => {}
        }
        if failing.is_none() {
            self.metrics.available.with_label_values(&[&self.key]).set(0);
        }
        let since = failing.as_ref().map_or(now, |failing| failing.since);
        *failing = Some(Failing { since, trouble: trouble.clone(), next: now + PROVIDER_PAUSE });
    }

    fn answered(&self) {
        if self.lock().take().is_some() {
            info!(key = self.key, "the key provider answers again");
            self.metrics.available.with_label_values(&[&self.key]).set(1);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Failing>> {
        self.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    fn unavailable<T>(answer: Result<T, Trouble>) -> String {
        match answer {
            Err(Trouble::Unavailable(reason)) => reason,
            _ => panic!("the provider should have been unavailable"),
        }
    }

    #[tokio::test]
    async fn a_provider_that_hangs_costs_one_request_its_time_and_the_others_nothing() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let reason = unavailable(guard.ask("unwrap", pending::<Result<(), _>>()).await);
        assert!(reason.contains("no answer within 3 s"), "{reason}");
        let asked = async { panic!("the provider was asked during its pause") };
        let reason = unavailable::<()>(guard.ask("unwrap", asked).await);
        assert!(reason.contains("asked again in a moment"), "{reason}");
        assert!(guard.problem().unwrap().contains("vault:k fails since"));
    }

    #[tokio::test]
    async fn one_request_tries_after_the_pause_and_success_ends_the_outage() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let down = || ready(Err::<(), _>(Trouble::Unavailable("connection refused".into())));
        unavailable(guard.ask("wrap", down()).await);
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.left_alone().is_none(), "the first one after the pause tries");
        assert!(guard.left_alone().is_some(), "the others don't wait for it");
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.ask("wrap", ready(Ok(()))).await.is_ok());
        assert!(guard.problem().is_none());
    }

    #[tokio::test]
    async fn a_login_doesnt_end_that_a_key_may_not_be_used() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let denied = ready(Err::<(), _>(Trouble::Denied("permission denied".into())));
        assert!(matches!(guard.ask("unwrap", denied).await, Err(Trouble::Denied(_))));
        let asked = async { panic!("the provider was asked during its pause") };
        assert!(matches!(guard.ask::<()>("unwrap", asked).await, Err(Trouble::Denied(_))));
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.ask(LOG_IN, ready(Ok(()))).await.is_ok());
        assert!(guard.problem().unwrap().contains("may not be used"));
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.ask("unwrap", ready(Ok(()))).await.is_ok());
        assert!(guard.problem().is_none());
    }

    #[tokio::test]
    async fn a_refusal_is_an_answer() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let refusal = ready(Err::<(), _>(Trouble::Refused("invalid ciphertext".into())));
        assert!(matches!(guard.ask("unwrap", refusal).await, Err(Trouble::Refused(_))));
        assert!(guard.problem().is_none());
    }
}

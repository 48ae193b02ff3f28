//! Guards requests to a remote key provider with a timeout, a circuit breaker and metrics.
//!
//! ```text
//!   closed ──failure──► open ──cooldown ends──► half-open (one request) ──success──► closed
//!                        ▲                           │ failure
//!                        └───────────────────────────┘      all other requests fail fast in the meantime
//! ```

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_host::metrics::{catalog, register};
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry};
use tracing::{info, warn};

use super::provider_error::ProviderError;

/// Timeout for one provider request, including any login. After it, the provider is considered unreachable.
pub(super) const PROVIDER_TIMEOUT: Duration = Duration::from_secs(3);
/// Cooldown after a provider failure, before one trial request is allowed.
pub(super) const PROVIDER_COOLDOWN: Duration = Duration::from_secs(2);
/// The name of the login operation, which doesn't use the key.
pub(super) const LOG_IN: &str = "log in";
/// Upper bounds of the duration histogram's buckets, in seconds.
const DURATION_BUCKETS_SECONDS: &[f64] = &[0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 3.0];

/// Key provider metrics.
#[derive(Clone)]
pub(super) struct Metrics {
    requests: IntCounterVec,
    durations: HistogramVec,
    available: IntGaugeVec,
    /// The number of cached data keys.
    pub(super) data_keys: IntGauge,
    /// The number of data key cache hits.
    pub(super) data_keys_used: IntCounter,
}

impl Metrics {
    /// Creates the metrics. They aren't exported until [`Metrics::register`] is called.
    pub(super) fn new() -> Self {
        Self {
            requests: catalog::KEY_PROVIDER_REQUESTS.int_counter_vec(),
            durations: catalog::KEY_PROVIDER_REQUEST_DURATION
                .histogram_vec(DURATION_BUCKETS_SECONDS),
            available: catalog::KEY_PROVIDER_AVAILABLE.int_gauge_vec(),
            data_keys: catalog::KEY_PROVIDER_DATA_KEYS.int_gauge(),
            data_keys_used: catalog::KEY_PROVIDER_DATA_KEYS_USED.int_counter(),
        }
    }

    /// Adds the metrics to the registry served at `/metrics`.
    pub(super) fn register(&self, registry: &Registry) {
        register(registry, self.requests.clone());
        register(registry, self.durations.clone());
        register(registry, self.available.clone());
        register(registry, self.data_keys.clone());
        register(registry, self.data_keys_used.clone());
    }
}

/// The state of a provider's current outage.
struct Outage {
    since: Instant,
    error: ProviderError,
    /// The earliest time for the next request.
    next: Instant,
}

/// The timeout and circuit breaker of one provider.
pub(super) struct Guard {
    key: String,
    failing: Mutex<Option<Outage>>,
    metrics: Metrics,
}

impl Guard {
    /// Creates a guard. `key` identifies the provider's key in metrics and logs.
    pub(super) fn new(key: String, metrics: Metrics) -> Self {
        metrics.available.with_label_values(&[&key]).set(1);
        Self { key, failing: Mutex::default(), metrics }
    }

    /// Returns the provider's current failure, if any.
    pub(super) fn problem(&self) -> Option<String> {
        let failing = self.lock();
        let Outage { since, error, .. } = failing.as_ref()?;
        let seconds = since.elapsed().as_secs();
        Some(match error {
            ProviderError::Denied(reason) => format!(
                "access to {} has been denied for {seconds} s: {reason}; secrets encrypted with it can no longer be read",
                self.key
            ),
            ProviderError::Unavailable(reason) | ProviderError::Rejected(reason) => {
                format!("{} has been failing for {seconds} s: {reason}", self.key)
            }
        })
    }

    /// Sends a request to the provider with a timeout of [`PROVIDER_TIMEOUT`]. Fails immediately during the
    /// cooldown after a failure.
    pub(super) async fn call<T>(
        &self,
        operation: &'static str,
        request: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        if let Some(error) = self.fail_fast_error() {
            return Err(error);
        }
        let began = Instant::now();
        let response = match tokio::time::timeout(PROVIDER_TIMEOUT, request).await {
            Ok(response) => response,
            Err(_) => Err(ProviderError::Unavailable(format!(
                "no response within {} s",
                PROVIDER_TIMEOUT.as_secs()
            ))),
        };
        let result = match &response {
            Ok(_) => "done",
            Err(ProviderError::Rejected(_)) => "refused",
            Err(ProviderError::Unavailable(_)) => "unavailable",
            Err(ProviderError::Denied(_)) => "denied",
        };
        self.metrics.requests.with_label_values(&[&self.key, operation, result]).inc();
        self.metrics
            .durations
            .with_label_values(&[&self.key])
            .observe(began.elapsed().as_secs_f64());
        match &response {
            Err(error @ (ProviderError::Unavailable(_) | ProviderError::Denied(_))) => {
                self.failed(error)
            }
            // A successful login doesn't prove that access to the key was restored.
            Ok(_) if operation == LOG_IN && self.is_denied() => {}
            _ => self.succeeded(),
        }
        response
    }

    /// Returns the error to fail fast with while the breaker is open, or `None` if the request may proceed.
    fn fail_fast_error(&self) -> Option<ProviderError> {
        let mut failing = self.lock();
        let failing = failing.as_mut()?;
        let now = Instant::now();
        if now < failing.next {
            let later = |reason: &String| format!("{reason}; retrying shortly");
            return Some(match &failing.error {
                ProviderError::Denied(reason) => ProviderError::Denied(later(reason)),
                ProviderError::Unavailable(reason) | ProviderError::Rejected(reason) => {
                    ProviderError::Unavailable(later(reason))
                }
            });
        }
        // Other requests fail fast until this attempt completes or times out.
        failing.next = now + PROVIDER_TIMEOUT + PROVIDER_COOLDOWN;
        None
    }

    fn is_denied(&self) -> bool {
        self.lock()
            .as_ref()
            .is_some_and(|failing| matches!(failing.error, ProviderError::Denied(_)))
    }

    fn failed(&self, error: &ProviderError) {
        let mut failing = self.lock();
        let now = Instant::now();
        let was_denied =
            failing.as_ref().map(|failing| matches!(failing.error, ProviderError::Denied(_)));
        match error {
            ProviderError::Denied(reason) if was_denied != Some(true) => {
                warn!(key = self.key, reason, "the key provider denied access to the key");
            }
            ProviderError::Unavailable(reason) if was_denied != Some(false) => {
                warn!(key = self.key, reason, "the key provider is unavailable");
            }
            _ => {}
        }
        if failing.is_none() {
            self.metrics.available.with_label_values(&[&self.key]).set(0);
        }
        let since = failing.as_ref().map_or(now, |failing| failing.since);
        *failing = Some(Outage { since, error: error.clone(), next: now + PROVIDER_COOLDOWN });
    }

    fn succeeded(&self) {
        if self.lock().take().is_some() {
            info!(key = self.key, "the key provider has recovered");
            self.metrics.available.with_label_values(&[&self.key]).set(1);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Outage>> {
        self.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    fn unavailable<T>(response: Result<T, ProviderError>) -> String {
        match response {
            Err(ProviderError::Unavailable(reason)) => reason,
            _ => panic!("the provider should have been unavailable"),
        }
    }

    #[tokio::test]
    async fn hanging_provider_times_out_one_request_and_the_others_fail_fast() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let reason = unavailable(guard.call("unwrap", pending::<Result<(), _>>()).await);
        assert!(reason.contains("no response within 3 s"), "{reason}");
        let request = async { panic!("the provider was called during the cooldown") };
        let reason = unavailable::<()>(guard.call("unwrap", request).await);
        assert!(reason.contains("retrying shortly"), "{reason}");
        assert!(guard.problem().unwrap().contains("vault:k has been failing for"));
    }

    #[tokio::test]
    async fn one_trial_request_runs_after_the_cooldown_and_success_closes_the_breaker() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let down = || ready(Err::<(), _>(ProviderError::Unavailable("connection refused".into())));
        unavailable(guard.call("wrap", down()).await);
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.fail_fast_error().is_none(), "the first request after the cooldown proceeds");
        assert!(guard.fail_fast_error().is_some(), "the others fail fast");
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.call("wrap", ready(Ok(()))).await.is_ok());
        assert!(guard.problem().is_none());
    }

    #[tokio::test]
    async fn successful_login_does_not_clear_a_denied_key() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let denied = ready(Err::<(), _>(ProviderError::Denied("permission denied".into())));
        assert!(matches!(guard.call("unwrap", denied).await, Err(ProviderError::Denied(_))));
        let request = async { panic!("the provider was called during the cooldown") };
        assert!(matches!(guard.call::<()>("unwrap", request).await, Err(ProviderError::Denied(_))));
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.call(LOG_IN, ready(Ok(()))).await.is_ok());
        assert!(guard.problem().unwrap().contains("has been denied"));
        guard.lock().as_mut().unwrap().next = Instant::now();
        assert!(guard.call("unwrap", ready(Ok(()))).await.is_ok());
        assert!(guard.problem().is_none());
    }

    #[tokio::test]
    async fn rejected_ciphertext_is_not_an_outage() {
        let guard = Guard::new("vault:k".into(), Metrics::new());
        let rejection = ready(Err::<(), _>(ProviderError::Rejected("invalid ciphertext".into())));
        assert!(matches!(guard.call("unwrap", rejection).await, Err(ProviderError::Rejected(_))));
        assert!(guard.problem().is_none());
    }
}

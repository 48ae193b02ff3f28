//! Tracks for how long the brokers throttle a client.
//!
//! A broker enforces a quota by responding with a delay, and then ignoring the connection for that long (KIP-219).
//! The silence that follows is no outage. The rdkafka crate exposes the delay only in the client's statistics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::sinks::destination::RESPONSE_TIMEOUT;

/// The settings of a client whose quota is tracked.
pub(super) const SETTINGS: &[(&str, &str)] = &[
    // A delay must be known before the next request times out.
    ("statistics.interval.ms", "5000"),
    // The library's maximum. It would otherwise close a connection that is throttled for more than a minute.
    ("socket.timeout.ms", "300000"),
];

/// When the latest delay ends. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Quota(Arc<Mutex<Option<Instant>>>);

#[derive(Deserialize)]
struct Statistics {
    brokers: BTreeMap<String, Broker>,
}

#[derive(Deserialize)]
struct Broker {
    throttle: Window,
}

/// The delays since the previous statistics, in ms.
#[derive(Deserialize)]
struct Window {
    max: u32,
}

impl Quota {
    /// Records the delays in the library's statistics.
    pub(super) fn record(&self, statistics: &[u8]) {
        let Ok(Statistics { brokers }) = serde_json::from_slice(statistics) else { return };
        let longest = brokers.values().map(|broker| broker.throttle.max).max();
        if let Some(delay_ms @ 1..) = longest {
            let ends_at = Instant::now() + Duration::from_millis(delay_ms.into());
            let mut latest = self.ends_at();
            *latest = latest.max(Some(ends_at));
        }
    }

    /// Returns when a response that has been awaited since `start` is overdue.
    pub(super) fn deadline(&self, start: Instant) -> Instant {
        self.ends_at().map_or(start, |at| at.max(start)) + RESPONSE_TIMEOUT
    }

    /// Whether the client is being delayed, or recently was.
    pub(super) fn is_exceeded(&self) -> bool {
        self.ends_at().is_some_and(|at| at.elapsed() < RESPONSE_TIMEOUT)
    }

    /// Waits for a response. Returns `None` once it is overdue.
    pub(super) async fn timeout<T>(&self, response: impl Future<Output = T>) -> Option<T> {
        let start = Instant::now();
        let overdue = async {
            while Instant::now() < self.deadline(start) {
                tokio::time::sleep_until(self.deadline(start).into()).await;
            }
        };
        tokio::select! {
            biased;
            response = response => Some(response),
            () = overdue => None,
        }
    }

    fn ends_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

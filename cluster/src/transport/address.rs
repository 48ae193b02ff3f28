//! Resolves a peer's address, and keeps the last result for when DNS is slow or down.
//!
//! The machine that fails together with a leader may also have run a DNS server. The survivors must still be able to
//! connect to each other.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::connection::lookup_host;

/// How long a lookup may take before the previous result is used instead. A peer that has moved is found without a
/// failed attempt while DNS is healthy.
const FRESH_LOOKUP_TIMEOUT: Duration = Duration::from_millis(50);
/// How long a connection waits for a name that has never been resolved.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

type Lookup = dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> + Send + Sync;

/// A peer's `host:port`. Cheap to clone; clones share their lookups.
#[derive(Clone)]
pub(crate) struct PeerAddress {
    text: Arc<str>,
    lookup: Arc<Lookup>,
    state: Arc<watch::Sender<Lookups>>,
}

#[derive(Default)]
struct Lookups {
    /// The result of the last lookup that succeeded.
    found: Vec<SocketAddr>,
    /// The error of the last lookup that failed.
    error: Option<String>,
    /// When the lookup in flight started. There is at most one, because each occupies a thread.
    started: Option<Instant>,
}

impl PeerAddress {
    pub(crate) fn new(text: &str) -> Self {
        let lookup = |text: String| -> BoxFuture<'static, _> {
            Box::pin(async move { Ok(lookup_host(&text).await?.collect()) })
        };
        Self { text: text.into(), lookup: Arc::new(lookup), state: Arc::default() }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the `ip:port`s to try, in order.
    ///
    /// # Errors
    /// The name has never been resolved.
    pub(crate) async fn resolve(&self) -> io::Result<Vec<String>> {
        let is_resolved = self.text.parse::<SocketAddr>().is_ok();
        // Simulated sockets resolve their own names.
        #[cfg(test)]
        let is_resolved = is_resolved || crate::simulation::active();
        if is_resolved {
            return Ok(vec![self.text.to_string()]);
        }
        let mut state = self.state.subscribe();
        let started = self.start_lookup();
        let deadline = if state.borrow().found.is_empty() {
            Instant::now() + FIRST_LOOKUP_TIMEOUT
        } else {
            started + FRESH_LOOKUP_TIMEOUT
        };
        drop(timeout_at(deadline, state.wait_for(|state| state.started != Some(started))).await);
        let Lookups { found, error, .. } = &*state.borrow();
        if found.is_empty() {
            let why = error.as_deref().unwrap_or("DNS is not responding");
            return Err(io::Error::other(format!("could not resolve {}: {why}", self.text)));
        }
        Ok(found.iter().map(SocketAddr::to_string).collect())
    }

    /// Starts a lookup unless one is in flight, and returns when it started. It outlives its callers, so that a slow
    /// result still serves the next connection.
    fn start_lookup(&self) -> Instant {
        let mut started = Instant::now();
        let mut is_new = false;
        self.state.send_modify(|state| {
            is_new = state.started.is_none();
            started = *state.started.get_or_insert(started);
        });
        if is_new {
            let lookup = (self.lookup)(self.text.to_string());
            let state = self.state.clone();
            tokio::spawn(async move {
                let result = lookup.await;
                state.send_modify(|state| {
                    state.started = None;
                    match result {
                        Ok(found) => state.found = found,
                        Err(error) => state.error = Some(error.to_string()),
                    }
                });
            });
        }
        started
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// Returns an address whose lookups take these times and return these ports, in order. Port 0 is a failure.
    fn scripted(lookups: Vec<(u64, u16)>) -> PeerAddress {
        let lookups = Mutex::new(lookups.into_iter());
        let lookup = move |_| -> BoxFuture<'static, _> {
            let (delay_ms, port) = lookups.lock().unwrap().next().expect("no further lookup");
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(delay_ms)).await;
                let found = (port != 0).then(|| vec![SocketAddr::from(([127, 0, 0, 1], port))]);
                found.ok_or_else(|| io::Error::other("no such name"))
            })
        };
        PeerAddress { lookup: Arc::new(lookup), ..PeerAddress::new("peer.test:1") }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_or_failed_lookup_yields_the_previous_result_and_a_fast_one_its_own() {
        let address = scripted(vec![(1_200, 1), (1, 2), (1, 0), (1_200, 3), (5_000, 0)]);
        assert_eq!(address.resolve().await.unwrap(), ["127.0.0.1:1"], "the first one is awaited");
        assert_eq!(address.resolve().await.unwrap(), ["127.0.0.1:2"]);
        assert_eq!(address.resolve().await.unwrap(), ["127.0.0.1:2"]);
        let began = Instant::now();
        for _ in 0..10 {
            assert_eq!(address.resolve().await.unwrap(), ["127.0.0.1:2"]);
        }
        assert_eq!(began.elapsed(), FRESH_LOOKUP_TIMEOUT, "all share one lookup and one wait");
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(address.resolve().await.unwrap(), ["127.0.0.1:3"], "a late result is kept");
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_never_resolved_fails_with_the_cause() {
        let error = scripted(vec![(1, 0)]).resolve().await.unwrap_err();
        assert_eq!(error.to_string(), "could not resolve peer.test:1: no such name");
    }
}

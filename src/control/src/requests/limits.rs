//! A node's request limits, independent of the transport.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::{Error, Kind};

/// Maximum size of a request body in bytes. Larger bodies are rejected with `too_large`.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Default page size, used if the request specifies no limit.
pub const PAGE_LIMIT_DEFAULT: usize = 100;
/// Maximum page size. A larger limit is rejected.
pub const PAGE_LIMIT_MAX: usize = 1000;
/// Request timeout. A read that times out fails as unavailable, and a write has an unknown outcome.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of in-flight requests.
pub const REQUESTS_MAX: usize = 4096;
/// Maximum number of concurrent journal streams and audit exports.
pub const STREAMS_MAX: usize = 256;
/// Maximum number of concurrent watch clients, counted separately from other streams.
pub const WATCHERS_MAX: usize = 1024;
/// Maximum number of concurrent snapshot downloads from this node.
pub const SNAPSHOTS_MAX: usize = 2;

/// A node's concurrency limits. Work that exceeds a limit is rejected with `overloaded`.
pub struct Capacity {
    requests: Slots,
    /// The slots for journal streams and audit exports.
    pub streams: Slots,
    /// The slots for watch clients.
    pub watchers: Slots,
    /// The slots for snapshot downloads.
    pub snapshots: Slots,
}

/// A bounded number of slots for one kind of work.
pub struct Slots {
    free: Arc<Semaphore>,
    full_message: String,
}

/// Whether a request can modify state, which determines how a timeout is reported.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    /// The request only reads.
    Read,
    /// The request may propose a command.
    Write,
}

impl Default for Capacity {
    fn default() -> Self {
        Self {
            requests: Slots::new(
                REQUESTS_MAX,
                "requests are already in flight; the request had no effect, try again",
            ),
            streams: Slots::new(STREAMS_MAX, "live streams are open on this node; try again"),
            watchers: Slots::new(WATCHERS_MAX, "watches are open on this node; try another node"),
            snapshots: Slots::new(
                SNAPSHOTS_MAX,
                "snapshot downloads are in progress on this node; try again, or use another node",
            ),
        }
    }
}

impl Capacity {
    /// Runs a request in one of [`REQUESTS_MAX`] slots, for at most [`REQUEST_TIMEOUT`].
    ///
    /// # Errors
    /// `overloaded` if the request was not started; `timeout` for a read; `unknown_outcome` for a write.
    pub async fn run<T>(
        &self,
        effect: Effect,
        request: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let _slot = self.requests.take()?;
        tokio::time::timeout(REQUEST_TIMEOUT, request).await.map_err(|_| timed_out(effect))
    }
}

impl Slots {
    pub(crate) fn new(count: usize, when_full: &str) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), full_message: format!("{count} {when_full}") }
    }

    /// Acquires a slot, which is released when the permit is dropped.
    ///
    /// # Errors
    /// `overloaded` if no slot is free.
    pub fn take(&self) -> Result<OwnedSemaphorePermit, Error> {
        let taken = self.free.clone().try_acquire_owned();
        taken.map_err(|_| Error::new(Kind::TooMany, "overloaded", self.full_message.clone()))
    }
}

fn timed_out(effect: Effect) -> Error {
    let late = format!("the request timed out after {} s", REQUEST_TIMEOUT.as_secs());
    match effect {
        Effect::Read => Error::new(Kind::Unavailable, "timeout", format!("{late}; try again")),
        Effect::Write => {
            let detail = format!(
                "{late}: it may have been applied; retry with the same Idempotency-Key, or check \
                 the current state before retrying"
            );
            Error::new(Kind::UnknownOutcome, "unknown_outcome", detail)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stuck_request_holds_the_last_slot_only_until_its_timeout() {
        let capacity = Capacity { requests: Slots::new(1, "is busy"), ..Capacity::default() };
        for (effect, code) in [(Effect::Read, "timeout"), (Effect::Write, "unknown_outcome")] {
            let stuck = capacity.run(effect, pending::<()>());
            let (stuck, next) = tokio::join!(biased; stuck, capacity.run(effect, ready(())));
            assert_eq!(stuck.unwrap_err().code, code);
            assert_eq!(next.unwrap_err().code, "overloaded");
        }
        assert!(capacity.run(Effect::Read, ready(())).await.is_ok());
    }
}

//! A node's limits on requests, independent of the protocol that serves them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::{Error, Kind};

/// Most bytes of a request's body; a larger one is refused as `too_large`.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Entries of a page where the request names no limit.
pub const PAGE_LIMIT_DEFAULT: usize = 100;
/// Most entries of a page; a larger limit is refused.
pub const PAGE_LIMIT_MAX: usize = 1000;
/// How long a request may take; then a read is unavailable, and a write's outcome is unknown.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Most requests that are worked on at once.
pub const REQUESTS_MAX: usize = 4096;
/// Most journal streams and audit exports at once.
pub const STREAMS_MAX: usize = 256;
/// Most clients that watch for changes at once, apart from other streams.
pub const WATCHERS_MAX: usize = 1024;
/// Most snapshots that are read from this node at once.
pub const SNAPSHOTS_MAX: usize = 2;

/// One node's slots for concurrent work. Work beyond a bound is refused as `overloaded`.
pub struct Capacity {
    requests: Slots,
    /// The slots for journal streams and audit exports.
    pub streams: Slots,
    /// The slots for clients that watch for changes.
    pub watchers: Slots,
    /// The slots for downloads of snapshots.
    pub snapshots: Slots,
}

/// A bounded number of slots for one kind of work.
pub struct Slots {
    free: Arc<Semaphore>,
    refusal: String,
}

/// Whether a request may change something, which decides what its timeout means.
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
                "requests are being worked on; nothing happened, try again",
            ),
            streams: Slots::new(STREAMS_MAX, "live streams are open on this node; try again"),
            watchers: Slots::new(WATCHERS_MAX, "clients watch this node already; try another one"),
            snapshots: Slots::new(
                SNAPSHOTS_MAX,
                "snapshots are being read from this node; try again, or ask another node",
            ),
        }
    }
}

impl Capacity {
    /// Runs a request in one of [`REQUESTS_MAX`] slots, for at most [`REQUEST_TIMEOUT`].
    ///
    /// # Errors
    /// `overloaded`, and the request was not begun; `timeout` for a read; `unknown_outcome` for a write.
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
    fn new(count: usize, when_full: &str) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), refusal: format!("{count} {when_full}") }
    }

    /// Takes a slot until the permit is dropped.
    ///
    /// # Errors
    /// `overloaded` where none is free.
    pub fn take(&self) -> Result<OwnedSemaphorePermit, Error> {
        let taken = self.free.clone().try_acquire_owned();
        taken.map_err(|_| Error::new(Kind::TooMany, "overloaded", self.refusal.clone()))
    }
}

fn timed_out(effect: Effect) -> Error {
    let late = format!("the request was not answered within {} s", REQUEST_TIMEOUT.as_secs());
    match effect {
        Effect::Read => Error::new(Kind::Unavailable, "timeout", format!("{late}; try again")),
        Effect::Write => {
            let detail = format!(
                "{late}: it may have happened; ask again with the same Idempotency-Key, or look \
                 before you try again"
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

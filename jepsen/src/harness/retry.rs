//! Polls for a condition with a timeout.

use std::time::{Duration, Instant};

use anyhow::Result;

/// Retries until an attempt succeeds or `limit` elapses, with a pause between attempts.
///
/// # Errors
/// The last error, annotated with the time spent waiting.
pub fn until<T>(
    limit: Duration,
    pause: Duration,
    mut attempt: impl FnMut() -> Result<T>,
) -> Result<T> {
    let end = Instant::now() + limit;
    loop {
        match attempt() {
            Err(error) if Instant::now() > end => {
                return Err(error.context(format!("after {} s", limit.as_secs())));
            }
            Err(_) => std::thread::sleep(pause),
            done => return done,
        }
    }
}

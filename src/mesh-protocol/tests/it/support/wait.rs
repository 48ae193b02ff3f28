//! Waits for conditions.

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Timeout for a condition to become true.
pub const WAIT_MAX: Duration = Duration::from_secs(60);

/// Polls `probe` until `condition` accepts the value. Panics with the last value after a timeout.
pub async fn until<T: Debug>(
    what: &str,
    mut probe: impl AsyncFnMut() -> T,
    condition: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let seen = probe().await;
        if condition(&seen) {
            return seen;
        }
        assert!(Instant::now() < deadline, "{what} did not happen within {WAIT_MAX:?}: {seen:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

//! Waits for a condition on behalf of a command, so that scripts and runbooks need no loop.

use std::time::Duration;

use peat_gateway_api_types::invisible_chars::replace_invisible;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{Exit, Failure};

/// Maximum time that a command can be told to wait.
pub(crate) const SECS_MAX: u64 = 24 * 3600;
/// Interval between checks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A check that started in time may finish this much later.
const LAST_CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Calls `check` until it returns no reason to wait, and reports each new reason on stderr. An unavailable cluster is
/// such a reason. Any other failure, such as a wrong token, is returned immediately.
pub(crate) async fn until(
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<Option<String>, Failure>,
) -> Result<(), Failure> {
    let deadline = Instant::now() + limit;
    let mut reported = String::new();
    loop {
        let reason = match timeout_at(deadline + LAST_CHECK_TIMEOUT, check()).await {
            Ok(Ok(None)) => return Ok(()),
            Ok(Ok(Some(reason))) => reason,
            Ok(Err(failure)) if failure.exit() == Exit::Unavailable => failure.message().to_owned(),
            Ok(Err(failure)) => return Err(failure),
            Err(_) => "the cluster doesn't respond".to_owned(),
        };
        let reason = replace_invisible(&reason);
        if Instant::now() >= deadline {
            let message = format!("timed out after {} s: {reason}", limit.as_secs());
            return Err(Failure::new(Exit::Failed, message));
        }
        if reason != reported {
            eprintln!("waiting: {reason}");
            reported = reason;
        }
        sleep(POLL_INTERVAL).await;
    }
}

//! Sends one request of the demo's setup.

use std::time::{Duration, Instant};

use peat_gateway_client::{Error, Request};
use serde::de::DeserializeOwned;

use super::DevError;
use super::demo::Demo;

/// Timeout for one step, long enough for a slow machine.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between polls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs a step, retrying while the cluster isn't ready.
pub(super) async fn step<T: DeserializeOwned>(
    demo: &mut Demo,
    name: &'static str,
    request: Request<T>,
) -> Result<T, DevError> {
    let begin = Instant::now();
    loop {
        match demo.client.call(request.clone()).await {
            Ok(response) => return Ok(response),
            Err(error) if is_retryable(&error) && begin.elapsed() < STEP_TIMEOUT => {
                demo.check_processes()?;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(source) => return Err(DevError::Step { step: name, source }),
        }
    }
}

/// Whether an error is retryable. Nodes report that they aren't ready until the first leader is active. Every
/// step is safe to repeat.
fn is_retryable(error: &Error) -> bool {
    match error {
        Error::Problem { status, .. } => matches!(status, 429 | 503 | 504),
        Error::Unreachable { .. } | Error::Lost { .. } => true,
        Error::Usage(_) | Error::Unexpected { .. } => false,
    }
}

//! Waits for a condition on behalf of a command, so that scripts and runbooks need no loop.
//!
//! Every wait continues while the cluster is unavailable, as during an election. Any other failure of a check, such as
//! a wrong token, is returned immediately.

use std::time::Duration;

use peat_gateway_api_types::invisible_chars::replace_invisible;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{Exit, Failure};

/// Maximum time that a command can be told to wait.
pub(crate) const SECS_MAX: u64 = 24 * 3600;
/// The interval between checks starts short, because most waits are, and doubles up to the maximum.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// A check that started in time may finish this much later.
const LAST_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// A wait without a limit fails once the cluster has been unavailable for this long.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// Calls `check` until it returns no reason to wait, and reports each new reason on stderr. Fails after `limit`, with
/// the last reason.
pub(crate) async fn until(
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<Option<String>, Failure>,
) -> Result<(), Failure> {
    let deadline = Instant::now() + limit;
    let mut last_reason = String::new();
    let result = at_most(limit, async || {
        let reason = match check().await {
            Ok(None) => return Ok(true),
            Ok(Some(reason)) => reason,
            Err(failure) if failure.exit() == Exit::Unavailable => failure.message().to_owned(),
            Err(failure) => return Err(failure),
        };
        let reason = replace_invisible(&reason);
        if reason != last_reason && Instant::now() < deadline {
            eprintln!("waiting: {reason}");
        }
        last_reason = reason;
        Ok(false)
    })
    .await;
    let reason = match result {
        Ok(true) => return Ok(()),
        Ok(false) => last_reason,
        Err(failure) if failure.exit() == Exit::Unavailable => failure.message().to_owned(),
        Err(failure) => return Err(failure),
    };
    Err(Failure::new(Exit::Failed, format!("timed out after {} s: {reason}", limit.as_secs())))
}

/// Waits silently until `is_done` returns `true`. Returns `false` if `limit` passes first.
pub(crate) async fn at_most(
    limit: Duration,
    is_done: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    poll(Some(Instant::now() + limit), is_done).await
}

/// Waits silently until `is_done` returns `true`, for as long as the cluster responds.
pub(crate) async fn indefinitely(
    is_done: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    poll(None, is_done).await.map(drop)
}

async fn poll(
    deadline: Option<Instant>,
    mut is_done: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    let mut interval = POLL_INTERVAL_MIN;
    let mut responded_at = Instant::now();
    loop {
        let give_up_at = deadline.unwrap_or_else(|| responded_at + OUTAGE_MAX);
        let result =
            timeout_at(give_up_at + LAST_CHECK_TIMEOUT, is_done()).await.unwrap_or_else(|_| {
                Err(Failure::new(Exit::Unavailable, "the cluster doesn't respond"))
            });
        let now = Instant::now();
        match result {
            Ok(true) => return Ok(true),
            Ok(false) if deadline.is_some_and(|deadline| now >= deadline) => return Ok(false),
            Ok(false) => responded_at = now,
            Err(failure) if failure.exit() == Exit::Unavailable && now < give_up_at => {}
            Err(failure) => return Err(failure),
        }
        sleep(interval).await;
        interval = POLL_INTERVAL_MAX.min(interval * 2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// Returns a check that fails in this way twice, and is then done.
    fn failing_twice(exit: Exit) -> impl AsyncFnMut() -> Result<bool, Failure> {
        let mut calls = 0;
        async move || {
            calls += 1;
            if calls <= 2 { Err(Failure::new(exit, "no leader")) } else { Ok(true) }
        }
    }

    #[tokio::test]
    async fn waits_continue_while_the_cluster_is_unavailable() {
        assert!(at_most(LONG, failing_twice(Exit::Unavailable)).await.unwrap());
        indefinitely(failing_twice(Exit::Unavailable)).await.unwrap();
    }

    #[tokio::test]
    async fn other_failures_are_returned_immediately() {
        let failure = at_most(LONG, failing_twice(Exit::Forbidden)).await.unwrap_err();
        assert_eq!(failure.exit(), Exit::Forbidden);
    }

    #[tokio::test]
    async fn a_timeout_is_distinguished_from_an_outage() {
        assert!(!at_most(Duration::ZERO, async || Ok(false)).await.unwrap());
        let outage = at_most(Duration::ZERO, failing_twice(Exit::Unavailable)).await.unwrap_err();
        assert_eq!(outage.exit(), Exit::Unavailable);
    }
}

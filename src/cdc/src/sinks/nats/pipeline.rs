//! Decides when an acknowledgment is overdue.
//!
//! All lanes share one connection, so on a slow link a message waits for those before it. Publishing it again would only
//! lengthen that queue. Its timeout therefore restarts whenever an earlier message is acknowledged.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::target::ACK_TIMEOUT;

/// Messages that are published within this time may be sent in any order, because their lanes run concurrently.
const REORDERING_MAX: Duration = Duration::from_secs(2);

/// How far the server has come with a sink's messages.
#[derive(Default)]
pub(super) struct Pipeline {
    latest: Mutex<Option<Response>>,
}

#[derive(Clone, Copy)]
struct Response {
    published_at: Instant,
    at: Instant,
}

impl Pipeline {
    /// Runs a request that publishes a message. Returns `None` once its response is overdue.
    pub(super) async fn timeout<T>(&self, request: impl Future<Output = T>) -> Option<T> {
        let published_at = Instant::now();
        let overdue = async {
            let mut deadline = published_at + ACK_TIMEOUT;
            while Instant::now() < deadline {
                sleep_until(deadline).await;
                let earlier = self
                    .latest()
                    .filter(|latest| latest.published_at < published_at + REORDERING_MAX);
                deadline = earlier.map_or(deadline, |response| response.at + ACK_TIMEOUT);
            }
        };
        tokio::select! {
            biased;
            response = request => {
                *self.latest() = Some(Response { published_at, at: Instant::now() });
                Some(response)
            }
            () = overdue => None,
        }
    }

    /// Whether the server has responded to a message since `start`.
    pub(super) fn has_advanced_since(&self, start: Instant) -> bool {
        self.latest().is_some_and(|latest| latest.at > start)
    }

    fn latest(&self) -> MutexGuard<'_, Option<Response>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_message_waits_for_earlier_ones_but_not_for_later_ones() {
        let pipeline = Pipeline::default();
        let start = Instant::now();
        let seconds = Duration::from_secs;
        let publish = async |at: u64, acknowledged_at: u64| {
            sleep(seconds(at)).await;
            let response = pipeline.timeout(sleep_until(start + seconds(acknowledged_at))).await;
            (response.is_some(), start.elapsed().as_secs())
        };
        let backlog = join_all((1..=10).rev().map(|number| publish(0, 2 * number)));
        let later = join_all((10..30).map(|number| publish(2 * number, 2 * number + 1)));
        let (backlog, _, lost) = tokio::join!(backlog, later, publish(0, 1000));
        assert!(backlog.iter().all(|(is_acknowledged, _)| *is_acknowledged), "{backlog:?}");
        assert!(matches!(lost, (false, 20..=25)), "{lost:?}");
    }
}

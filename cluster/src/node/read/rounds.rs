//! Batches reads into rounds: one request is in flight at a time, on behalf of all waiting reads.

use std::future::Future;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::error::RoundError;
use crate::transport::peers::Peers;

/// Maximum number of local reads or peer requests waiting for a round. Further ones are rejected.
const READS_MAX: usize = 65_536;
/// Timeout for one round on a local network. Its reads then retry until their own deadlines.
const ROUND_TIMEOUT: Duration = Duration::from_millis(700);

/// Returns the timeout for one round, which may open a stream to the leader and wait for two of the leader's rounds.
pub(super) fn round_timeout(peers: &Peers) -> Duration {
    ROUND_TIMEOUT + 5 * peers.round_trip()
}

type Responder = oneshot::Sender<Result<u64, RoundError>>;

/// The source of a round's read index.
pub(super) trait ReadIndexSource: Send + 'static {
    /// Requests an index that contains every write acknowledged before this call. The future is
    /// dropped after [`ReadIndexSource::timeout`].
    fn request_index(&mut self) -> impl Future<Output = Result<u64, RoundError>> + Send;

    fn timeout(&self) -> Duration;
}

/// Shares one request among all waiting reads. A read that arrives while a request is in flight gets the
/// result of the next one.
#[derive(Clone)]
pub(super) struct Rounds {
    waiting: mpsc::Sender<Responder>,
}

impl Rounds {
    /// Starts the rounds, which stop when all clones are dropped.
    pub(super) fn start(mut source: impl ReadIndexSource) -> Self {
        let (sender, mut waiting) = mpsc::channel::<Responder>(READS_MAX);
        tokio::spawn(async move {
            let mut batch = Vec::new();
            while waiting.recv_many(&mut batch, READS_MAX).await > 0 {
                let round = tokio::time::timeout(source.timeout(), source.request_index());
                let index = round.await.unwrap_or(Err(RoundError::RequestTimedOut));
                for read in batch.drain(..) {
                    read.send(index.clone()).ok();
                }
            }
        });
        Self { waiting: sender }
    }

    /// Returns the index from a round that started after this call.
    ///
    /// # Errors
    /// The round failed, the deadline passed, or too many reads are waiting. The caller may retry.
    pub(super) async fn index(&self, deadline: Instant) -> Result<u64, RoundError> {
        let (responder, index) = oneshot::channel();
        self.waiting.try_send(responder).map_err(|_| RoundError::Overloaded)?;
        match tokio::time::timeout_at(deadline, index).await {
            Ok(Ok(index)) => index,
            Ok(Err(_)) => Err(RoundError::ShuttingDown),
            Err(_) => Err(RoundError::DeadlinePassed),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::sync::{Semaphore, watch};
    use tokio::time::Instant;

    use super::{ReadIndexSource, RoundError, Rounds};

    /// Responds with the request's sequence number, once the test permits.
    struct Numbered {
        permits: Arc<Semaphore>,
        requests: watch::Sender<u64>,
    }

    impl ReadIndexSource for Numbered {
        fn timeout(&self) -> Duration {
            Duration::from_secs(60)
        }

        async fn request_index(&mut self) -> Result<u64, RoundError> {
            self.requests.send_modify(|requests| *requests += 1);
            self.permits.acquire().await.unwrap().forget();
            Ok(*self.requests.borrow())
        }
    }

    #[tokio::test]
    async fn reads_that_arrive_during_a_request_all_share_the_result_of_the_next() {
        let permits = Arc::new(Semaphore::new(0));
        let mut requests = watch::channel(0);
        let rounds = Rounds::start(Numbered { permits: permits.clone(), requests: requests.0 });
        let deadline = Instant::now() + Duration::from_secs(60);
        let read = || {
            tokio::spawn({
                let rounds = rounds.clone();
                async move { rounds.index(deadline).await }
            })
        };
        let first = read();
        requests.1.wait_for(|requests| *requests == 1).await.unwrap();
        // The first request is in flight, so its result may be too old for a read that arrives now.
        let later: Vec<_> = (0..50).map(|_| read()).collect();
        while rounds.waiting.max_capacity() - rounds.waiting.capacity() < later.len() {
            tokio::task::yield_now().await;
        }
        permits.add_permits(2);
        assert_eq!(first.await.unwrap().unwrap(), 1);
        for read in later {
            assert_eq!(read.await.unwrap().unwrap(), 2);
        }
    }
}

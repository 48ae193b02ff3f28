//! Decides which query runs next: organizations take turns, and so do the queries of each.
//!
//! ```text
//!   query ──► its organization's queue ──► the node's queue ──► a turn ──► done
//!     ▲                                                           │ used up
//!     └──────────────── a long replay first waits for a permit ◄──┘
//! ```
//!
//! Tokio's mutexes and semaphores are fair, so they are the queues.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_documents::query::{ContentCache, Turn, YieldPoint};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

/// The length of one query's turn.
const TURN: Duration = Duration::from_millis(50);
/// Maximum number of long replays in progress on a node, which bounds their memory. An organization has one at a time.
/// Further ones wait.
const LONG_REPLAYS_MAX: usize = 4;

/// What all queries on a node wait for.
#[derive(Clone)]
pub(super) struct NodeQueue {
    pub(super) cache: Arc<Mutex<ContentCache>>,
    long_replays: Arc<Semaphore>,
}

/// What one organization's queries wait for.
#[derive(Clone)]
pub(super) struct Queue {
    node: NodeQueue,
    next: Arc<Mutex<()>>,
    long_replay: Arc<Mutex<()>>,
}

/// The node's queue is left first, so that another organization goes before this one's next query.
type Running = (OwnedMutexGuard<ContentCache>, OwnedMutexGuard<()>);

/// The turns of one step of a query. It must be used on a thread that may block.
pub(super) struct Turns {
    queue: Queue,
    runtime: Handle,
    /// `None` only while it waits.
    running: Option<Running>,
    deadline: Instant,
    has_yielded_in_replay: bool,
    long_replay: Option<(OwnedMutexGuard<()>, OwnedSemaphorePermit)>,
    is_wanted: Box<dyn Fn() -> bool + Send>,
}

impl NodeQueue {
    pub(super) fn new() -> Self {
        Self { cache: Arc::default(), long_replays: Arc::new(Semaphore::new(LONG_REPLAYS_MAX)) }
    }

    /// Returns a queue for an organization that has none.
    pub(super) fn join(&self) -> Queue {
        Queue { node: self.clone(), next: Arc::default(), long_replay: Arc::default() }
    }
}

impl Queue {
    /// Waits for a first turn. Later ones are taken only while `is_wanted` returns `true`.
    pub(super) async fn enter(&self, is_wanted: impl Fn() -> bool + Send + 'static) -> Turns {
        let running = self.next_turn().await;
        Turns {
            queue: self.clone(),
            runtime: Handle::current(),
            running: Some(running),
            deadline: Instant::now() + TURN,
            has_yielded_in_replay: false,
            long_replay: None,
            is_wanted: Box::new(is_wanted),
        }
    }

    async fn next_turn(&self) -> Running {
        let next = self.next.clone().lock_owned().await;
        (self.node.cache.clone().lock_owned().await, next)
    }

    async fn long_replay_permit(&self) -> (OwnedMutexGuard<()>, OwnedSemaphorePermit) {
        let own = self.long_replay.clone().lock_owned().await;
        let shared = self.node.long_replays.clone().acquire_owned().await;
        (own, shared.expect("the semaphore is never closed"))
    }
}

impl Turns {
    /// Returns when the current turn is used up.
    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }
}

impl Turn for Turns {
    fn cache(&mut self) -> &mut ContentCache {
        &mut self.running.as_mut().expect("a query runs only during its turn").0
    }

    fn yield_if_due(&mut self, point: YieldPoint) -> bool {
        if Instant::now() < self.deadline {
            return (self.is_wanted)();
        }
        self.running = None;
        // A turn can end during the shortest replay, which must not wait for a long one.
        let is_in_replay = point == YieldPoint::InReplay;
        let is_long = is_in_replay && self.has_yielded_in_replay;
        self.has_yielded_in_replay |= is_in_replay;
        // These futures have no timers, so they also complete while the runtime shuts down.
        if is_long && self.long_replay.is_none() {
            self.long_replay = Some(self.runtime.block_on(self.queue.long_replay_permit()));
        }
        self.running = Some(self.runtime.block_on(self.queue.next_turn()));
        self.deadline = Instant::now() + TURN;
        (self.is_wanted)()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::FutureExt;
    use tokio::task::{JoinHandle, spawn_blocking};

    use super::*;

    /// Starts a replay that runs until it is canceled, and returns once it has had its first turn.
    async fn replay(queue: &Queue, is_canceled: &Arc<AtomicBool>) -> JoinHandle<()> {
        let is_canceled = Arc::clone(is_canceled);
        let mut turns = queue.enter(move || !is_canceled.load(Ordering::Relaxed)).await;
        spawn_blocking(move || {
            while turns.yield_if_due(YieldPoint::InReplay) {
                turns.deadline = Instant::now();
            }
        })
    }

    #[tokio::test]
    async fn an_organization_waits_for_one_turn_of_another_however_many_queries_that_has() {
        let node = NodeQueue::new();
        let busy = node.join();
        let other = node.join();
        let running = busy.next_turn().await;
        let mut second = Box::pin(busy.next_turn());
        let mut last = Box::pin(other.next_turn());
        assert!(second.as_mut().now_or_never().is_none());
        assert!(last.as_mut().now_or_never().is_none());
        drop(running);
        assert!(second.as_mut().now_or_never().is_none());
        assert!(last.now_or_never().is_some());
        assert!(second.now_or_never().is_some());
    }

    #[tokio::test]
    async fn endless_replays_block_no_query_and_stop_when_canceled() {
        let node = NodeQueue::new();
        let queues = Vec::from_iter((0..=LONG_REPLAYS_MAX).map(|_| node.join()));
        let is_canceled = Arc::default();
        let mut replays = Vec::new();
        let others = async {
            for queue in queues.iter().chain(&queues) {
                replays.push(replay(queue, &is_canceled).await);
            }
            while node.long_replays.available_permits() > 0 {
                drop(queues[0].next_turn().await);
            }
            // A short replay whose turn ends doesn't wait for a permit.
            let mut short = queues[0].enter(|| true).await;
            short.deadline = Instant::now();
            spawn_blocking(move || short.yield_if_due(YieldPoint::InReplay)).await
        };
        let result = tokio::time::timeout(Duration::from_secs(60), others).await;
        is_canceled.store(true, Ordering::Relaxed);
        assert!(result.expect("every query gets a turn").unwrap());
        for replay in replays {
            replay.await.unwrap();
        }
        assert_eq!(node.long_replays.available_permits(), LONG_REPLAYS_MAX);
    }
}

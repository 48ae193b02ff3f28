//! Runs the blocking work of all formations on a few threads, in the order of submission (ADR 0047).
//!
//! With a thread for each busy formation, consensus and the API would wait for the CPU, and each thread would keep
//! partly used pages of the allocator. A semaphore would limit the threads too, but a released permit stays unused
//! until the async runtime polls the next waiter, and that runtime is the busiest part of a leader.

use std::collections::{HashMap, VecDeque};
use std::iter;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use peat_gateway_state::space::ReadError;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::journal::proposer::RestartRequired;

/// A worker whose job takes longer doesn't count toward the limit, so that expensive documents can't block other
/// formations.
const SLOW_JOB_TIME: Duration = Duration::from_millis(25);

static QUEUE: LazyLock<WorkQueue> =
    LazyLock::new(|| WorkQueue::new(available_parallelism().map_or(1, usize::from), SLOW_JOB_TIME));

/// Runs `work` in this process's queue, which has one worker per core.
///
/// # Errors
/// The committed state can't be read, or the work panicked.
pub(super) async fn run<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, RestartRequired> {
    let result = QUEUE.run(work).await.ok_or(RestartRequired::WorkerPanicked)?;
    Ok(result?)
}

type Job = Box<dyn FnOnce() + Send>;

/// A queue whose workers run on Tokio's blocking threads, and exit when it is empty. Cheap to clone.
#[derive(Clone)]
struct WorkQueue {
    workers_max: usize,
    slow_job_time: Duration,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The caller owns each job, so that canceling one releases everything that it holds.
    jobs: VecDeque<Weak<Mutex<Option<Job>>>>,
    /// When each worker started its current job.
    workers: HashMap<u64, Instant>,
    last_worker: u64,
}

impl WorkQueue {
    fn new(workers_max: usize, slow_job_time: Duration) -> Self {
        Self { workers_max, slow_job_time, state: Arc::default() }
    }

    /// Queues `work` and waits for its result. Returns `None` if it panicked. Work that is canceled before it starts
    /// doesn't run.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (sender, mut result) = oneshot::channel();
        let job: Job = Box::new(move || drop(sender.send(work())));
        let job = Arc::new(Mutex::new(Some(job)));
        self.lock().jobs.push_back(Arc::downgrade(&job));
        loop {
            self.add_worker_if_needed();
            if let Ok(result) = timeout(self.slow_job_time, &mut result).await {
                return result.ok();
            }
        }
    }

    fn add_worker_if_needed(&self) {
        let mut state = self.lock();
        if state.jobs.is_empty() || self.has_enough_workers(&state) {
            return;
        }
        state.last_worker += 1;
        let queue = self.clone();
        let worker = state.last_worker;
        state.workers.insert(worker, Instant::now());
        drop(state);
        spawn_blocking(move || {
            while let Some(job) = queue.next_job(worker) {
                // A panic drops the job's sender, which reports it to the caller.
                drop(catch_unwind(AssertUnwindSafe(job)));
            }
        });
    }

    /// Returns a worker's next job, or `None` if there is none or the worker has been replaced.
    fn next_job(&self, worker: u64) -> Option<Job> {
        let mut state = self.lock();
        state.workers.remove(&worker);
        if self.has_enough_workers(&state) {
            return None;
        }
        let job = iter::from_fn(|| state.jobs.pop_front())
            .find_map(|job| job.upgrade()?.lock().ok()?.take())?;
        state.workers.insert(worker, Instant::now());
        Some(job)
    }

    fn has_enough_workers(&self, state: &State) -> bool {
        let now = Instant::now();
        let counted = state.workers.values().filter(|started| now - **started < self.slow_job_time);
        counted.count() >= self.workers_max
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;

    use super::*;

    const NEVER_SLOW: Duration = Duration::from_secs(3600);

    /// Occupies a worker until the result is dropped.
    async fn occupy(queue: &WorkQueue) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        let (start, started) = oneshot::channel();
        let queue = queue.clone();
        tokio::spawn(async move { queue.run(move || (start.send(()), released.recv())).await });
        started.await.unwrap();
        release
    }

    #[tokio::test]
    async fn jobs_wait_for_a_worker_in_order() {
        let queue = WorkQueue::new(1, NEVER_SLOW);
        let (finish, finished) = mpsc::channel();
        let busy = occupy(&queue).await;
        let mut jobs = join_all((0..5).map(|number| {
            let finish = finish.clone();
            queue.run(move || finish.send(number))
        }));
        assert!((&mut jobs).now_or_never().is_none());
        assert_eq!(queue.lock().last_worker, 1);
        drop(busy);
        jobs.await;
        assert_eq!(finished.try_iter().collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
    }

    #[tokio::test]
    async fn slow_jobs_do_not_block_later_ones() {
        let queue = WorkQueue::new(1, SLOW_JOB_TIME);
        let later = async {
            let _busy = [occupy(&queue).await, occupy(&queue).await];
            queue.run(|| 7).await
        };
        assert_eq!(timeout(Duration::from_secs(60), later).await, Ok(Some(7)));
    }

    #[tokio::test]
    async fn canceled_job_releases_what_it_holds_and_never_runs() {
        let queue = WorkQueue::new(1, NEVER_SLOW);
        let (finish, finished) = mpsc::channel();
        let busy = occupy(&queue).await;
        assert!(queue.run(move || finish.send(())).now_or_never().is_none());
        assert_eq!(finished.try_recv(), Err(mpsc::TryRecvError::Disconnected));
        drop(busy);
        assert_eq!(queue.run(|| 7).await, Some(7));
    }

    #[tokio::test]
    async fn panic_is_reported_and_later_jobs_run() {
        let queue = WorkQueue::new(1, NEVER_SLOW);
        let results = tokio::join!(queue.run::<()>(|| panic!("injected")), queue.run(|| 7));
        assert_eq!(results, (None, Some(7)));
    }
}

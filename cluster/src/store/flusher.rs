//! Group commit: a single thread issues one sync for all pending writes.
//!
//! ```text
//!  append ──write──► the log's queue           ┌─────────── flusher thread ───────────┐
//!     └────job──────► queue ──────────────────►│ take all jobs · write and sync once  │
//!  save_vote, truncate, purge, adopt ─────────►│ · write the synced mark · callbacks  │
//!                                              └──────────────────────────────────────┘
//! ```
//!
//! A caller writes to the log before it queues its job, so the sync that the job waits for covers the
//! write. Jobs complete in queue order. A vote is persisted in the synced mark itself, so if no other jobs
//! are pending, an election costs one small sync per vote. After a failed sync, every later job fails too:
//! it is unknown which pages reached the disk, and retrying would only hide the loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use super::error::{FlushError, StoreError, describe_failure};
use super::stall::SyncWatch;
use super::steps::{fault, step};
use super::synced::SyncedFile;
use crate::raft::Vote;

/// Maximum number of queued jobs. Beyond it, writers block until the disk catches up, which slows proposals.
const QUEUED_JOBS_MAX: usize = 4096;

/// The change that a job makes to the synced mark.
#[derive(Clone, Copy, Debug)]
pub(super) enum MarkChange {
    /// The mark is unchanged.
    None,
    /// The log now ends before this index.
    LogEnd(u64),
    /// The log is about to be truncated to this end. The mark is synced before the job completes.
    LowerLogEnd(u64),
    /// This vote was cast. The mark is synced before the job completes, and the log with the next job.
    Vote(Vote),
}

impl MarkChange {
    /// Whether the job waits for a sync of the log.
    fn needs_sync(self) -> bool {
        !matches!(self, Self::Vote(_))
    }
}

/// Called once a job's writes are durable or have permanently failed.
pub(super) type Done = Box<dyn FnOnce(Result<(), FlushError>) + Send>;

struct Job {
    change: MarkChange,
    done: Done,
}

/// Publishes the store's failure. Only the first reason is kept.
#[derive(Clone)]
pub(super) struct Failure(Arc<watch::Sender<Option<String>>>);

impl Failure {
    pub(super) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Records a failure, after which the process must exit.
    pub(super) fn set(&self, reason: &str) {
        self.0.send_if_modified(|current| {
            if current.is_some() {
                return false;
            }
            tracing::error!(reason, "the store failed");
            *current = Some(reason.to_owned());
            true
        });
    }

    pub(super) fn watch(&self) -> watch::Receiver<Option<String>> {
        self.0.subscribe()
    }
}

/// Cumulative counts of storage operations since the store was opened, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageCounts {
    /// Syncs of the log.
    pub fsyncs: u64,
    /// Batches of entries appended to the log.
    pub append_batches: u64,
    /// Bytes of encoded entries appended to the log.
    pub append_bytes: u64,
    /// Batches of entries applied to the state.
    pub apply_batches: u64,
    /// Entries applied to the state.
    pub applied_entries: u64,
}

/// The atomic counters behind [`StorageCounts`].
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub fsyncs: AtomicU64,
    pub append_batches: AtomicU64,
    pub append_bytes: AtomicU64,
    pub apply_batches: AtomicU64,
    pub applied_entries: AtomicU64,
    /// The duration of the flusher's current work and of past syncs.
    pub syncs: SyncWatch,
}

impl Counters {
    pub(super) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Ordering::Relaxed);
    }

    pub(super) fn read(&self) -> StorageCounts {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        StorageCounts {
            fsyncs: read(&self.fsyncs),
            append_batches: read(&self.append_batches),
            append_bytes: read(&self.append_bytes),
            apply_batches: read(&self.apply_batches),
            applied_entries: read(&self.applied_entries),
        }
    }
}

/// The queue to the flusher thread. Dropping it stops the thread after a final sync.
pub(super) struct Flusher {
    queue: Option<SyncSender<Job>>,
    /// Number of jobs that have not completed.
    waiting: Arc<AtomicUsize>,
    thread: Option<JoinHandle<()>>,
    /// The simulation's replacement for the thread.
    #[cfg(test)]
    simulated: Option<crate::simulation::flusher::SimulatedThread>,
}

impl Flusher {
    /// Starts the thread. `sync` makes everything written so far durable.
    pub(super) fn start(
        synced: SyncedFile,
        failure: Failure,
        counters: Arc<Counters>,
        sync: impl FnMut() -> Result<(), FlushError> + Send + 'static,
    ) -> std::io::Result<Self> {
        let (queue, jobs) = sync_channel(QUEUED_JOBS_MAX);
        let waiting = Arc::<AtomicUsize>::default();
        let worker =
            Worker { synced, failure, counters, sync, failed: None, waiting: waiting.clone() };
        #[cfg(test)]
        if crate::simulation::active() {
            let mut worker = worker;
            let simulated = crate::simulation::flusher::SimulatedThread::start(move || {
                worker.flush_waiting(&jobs);
            });
            return Ok(Self {
                queue: Some(queue),
                waiting,
                thread: None,
                simulated: Some(simulated),
            });
        }
        let thread = std::thread::Builder::new()
            .name("wal-flusher".into())
            .spawn(move || worker.run(&jobs))?;
        Ok(Self {
            queue: Some(queue),
            waiting,
            thread: Some(thread),
            #[cfg(test)]
            simulated: None,
        })
    }

    /// Queues a job: `done` is called from the flusher's thread after the next sync. Blocks while
    /// the queue is full.
    pub(super) fn submit(&self, change: MarkChange, done: Done) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let rejected = match &self.queue {
            Some(queue) => queue.send(Job { change, done }).err().map(|rejected| rejected.0),
            None => Some(Job { change, done }),
        };
        if let Some(job) = rejected {
            (job.done)(Err(FlushError::Stopped));
            self.waiting.fetch_sub(1, Ordering::Release);
        }
        #[cfg(test)]
        if let Some(simulated) = &self.simulated {
            simulated.wake();
        }
    }

    /// Returns whether every submitted job has completed.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.load(Ordering::Acquire) == 0
    }

    /// Waits until everything written so far is durable or, for [`MarkChange::Vote`], until the vote is.
    pub(super) async fn flush(&self, change: MarkChange) -> Result<(), StoreError> {
        let (sender, receiver) = oneshot::channel();
        self.submit(
            change,
            Box::new(move |result| {
                // The caller may have stopped waiting, but the write is durable regardless.
                drop(sender.send(result));
            }),
        );
        receiver.await.map_err(|_| StoreError::Panicked("the flusher"))?.map_err(StoreError::Flush)
    }

    /// Blocking version of [`Self::flush`].
    pub(super) fn flush_blocking(&self) -> Result<(), StoreError> {
        let (sender, receiver) = sync_channel(1);
        self.submit(
            MarkChange::None,
            Box::new(move |result| {
                drop(sender.send(result));
            }),
        );
        #[cfg(test)]
        if let Some(simulated) = &self.simulated {
            simulated.step();
        }
        receiver.recv().map_err(|_| StoreError::Panicked("the flusher"))?.map_err(StoreError::Flush)
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.queue = None;
        let Some(thread) = self.thread.take() else { return };
        // A callback may hold the last reference to the store, and a thread can't join itself.
        if thread.thread().id() != std::thread::current().id() && thread.join().is_err() {
            tracing::error!("the flusher thread panicked");
        }
    }
}

/// The flusher thread.
struct Worker<S> {
    synced: SyncedFile,
    failure: Failure,
    counters: Arc<Counters>,
    sync: S,
    failed: Option<FlushError>,
    waiting: Arc<AtomicUsize>,
}

impl<S: FnMut() -> Result<(), FlushError>> Worker<S> {
    fn run(mut self, jobs: &Receiver<Job>) {
        let mut batch = Vec::new();
        loop {
            // The thread wakes without a job only when the mark is due for a sync.
            let timeout = self.synced.due().unwrap_or(Duration::MAX);
            match jobs.recv_timeout(timeout) {
                Ok(job) => batch.push(job),
                Err(RecvTimeoutError::Timeout) => self.sync_mark(),
                Err(RecvTimeoutError::Disconnected) => break,
            }
            batch.extend(jobs.try_iter());
            if !batch.is_empty() {
                self.flush(&mut batch);
            }
        }
        // A final sync persists the writes that no job waited for. No guarantee depends on it.
        if self.failed.is_none() && (self.sync)().is_ok() {
            step!(LastSync);
            self.sync_mark();
        }
    }

    /// Runs one iteration of the thread's loop, for the simulation.
    #[cfg(test)]
    fn flush_waiting(&mut self, jobs: &Receiver<Job>) {
        let mut batch: Vec<Job> = jobs.try_iter().collect();
        if !batch.is_empty() {
            self.flush(&mut batch);
        }
        if self.synced.due().is_some_and(|due| due.is_zero()) {
            self.sync_mark();
        }
    }

    fn flush(&mut self, batch: &mut Vec<Job>) {
        fault!(AcknowledgesFirst, {
            for job in batch.drain(..) {
                (job.done)(Ok(()));
                self.waiting.fetch_sub(1, Ordering::Release);
            }
            // Long enough for the premature ack to be sent before the entries reach the disk.
            std::thread::sleep(Duration::from_millis(20));
        });
        let counters = self.counters.clone();
        let _working = counters.syncs.enter();
        if self.failed.is_none() && batch.iter().any(|job| job.change.needs_sync()) {
            Counters::add(&self.counters.fsyncs, 1);
            step!(JobsTaken);
            let result = counters.syncs.timed(&mut self.sync);
            step!(LogSynced);
            self.record(result);
        }
        if self.failed.is_none() {
            let result = self.change_mark(batch);
            self.record(result.map_err(|error| FlushError::WriteMark(error.into())));
        }
        for job in batch.drain(..) {
            (job.done)(self.failed.clone().map_or(Ok(()), Err));
            self.waiting.fetch_sub(1, Ordering::Release);
            step!(JobDone);
        }
        if self.synced.due().is_some_and(|due| due.is_zero()) {
            self.sync_mark();
        }
    }

    /// Applies all jobs' changes to the mark in one write, which saves a system call for each job.
    fn change_mark(&mut self, batch: &[Job]) -> std::io::Result<()> {
        let mut mark = self.synced.mark();
        let mut sync_now = false;
        for job in batch {
            match job.change {
                MarkChange::None => {}
                MarkChange::LogEnd(end) => mark.log_end = end,
                MarkChange::LowerLogEnd(end) => {
                    mark.log_end = end;
                    sync_now = true;
                }
                MarkChange::Vote(vote) => {
                    mark.vote = Some(vote);
                    sync_now = true;
                }
            }
        }
        if mark != self.synced.mark() {
            self.synced.record(mark)?;
            step!(MarkRecorded);
        }
        if sync_now {
            self.synced.sync()?;
            step!(MarkSynced);
        }
        Ok(())
    }

    fn sync_mark(&mut self) {
        if self.failed.is_none() {
            let counters = self.counters.clone();
            let _working = counters.syncs.enter();
            let result = self.synced.sync();
            self.record(result.map_err(|error| FlushError::SyncMark(error.into())));
        }
    }

    fn record(&mut self, result: Result<(), FlushError>) {
        if let Err(error) = result {
            self.failure.set(&describe_failure(&error));
            self.failed = Some(error);
        }
    }
}

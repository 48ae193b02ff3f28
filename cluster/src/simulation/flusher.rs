//! Replaces the flusher's thread with a task that syncs after the simulated disk's delay.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;

use super::disk;

/// How long the task waits for a job before it syncs the mark anyway.
const MARK_INTERVAL: Duration = Duration::from_secs(1);

type Step = Mutex<Box<dyn FnMut() + Send>>;

/// Replaces the flusher thread on the host that opened the store. Stops when that host crashes.
pub(crate) struct SimulatedThread {
    step: Arc<Step>,
    work: Arc<Notify>,
}

impl SimulatedThread {
    /// Starts a task that calls `step`, which syncs all pending jobs.
    pub(crate) fn start(step: impl FnMut() + Send + 'static) -> Self {
        let step: Arc<Step> = Arc::new(Mutex::new(Box::new(step)));
        let work = Arc::new(Notify::new());
        let thread = Arc::downgrade(&step);
        let wakes = work.clone();
        let host_index = disk::HOST_INDEX.get();
        tokio::spawn(async move {
            loop {
                tokio::time::timeout(MARK_INTERVAL, wakes.notified()).await.ok();
                tokio::time::sleep(disk::sync_delay(host_index)).await;
                match thread.upgrade() {
                    Some(step) => call(&step),
                    None => return,
                }
            }
        });
        Self { step, work }
    }

    /// Notifies the task that a job is pending.
    pub(crate) fn wake(&self) {
        self.work.notify_one();
    }

    /// Syncs immediately, for a caller that blocks its thread.
    pub(crate) fn step(&self) {
        call(&self.step);
    }
}

fn call(step: &Step) {
    (*step.lock().unwrap_or_else(PoisonError::into_inner))();
}

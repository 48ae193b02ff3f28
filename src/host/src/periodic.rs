//! Runs background work at intervals.
//!
//! A task supplies one activation, which examines the current state and acts on it. [`Periodic`] decides when the
//! next one starts, and logs failures. Activations never overlap, and missed ones aren't made up for.

use std::error::Error;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::causes::chain;

/// The result of one activation. After an error, the next activation is the retry.
pub type Activation = Result<(), Box<dyn Error + Send + Sync>>;

/// The schedule of a background task. `T` is the value of the channel that wakes it, if any.
#[must_use]
pub struct Periodic<T = ()> {
    action: &'static str,
    interval: Duration,
    interval_max: Duration,
    idle_factor: u32,
    trigger: Option<watch::Receiver<T>>,
}

impl Periodic {
    /// Pauses for `interval` after each activation. `action` completes the log message "failed to …".
    pub fn new(action: &'static str, interval: Duration) -> Self {
        Self { action, interval, interval_max: interval, idle_factor: 0, trigger: None }
    }

    /// Ends the pause early when `trigger` changes. A change during an activation causes one more.
    pub fn wake_on<T>(self, trigger: watch::Receiver<T>) -> Periodic<T> {
        let Self { action, interval, interval_max, idle_factor, .. } = self;
        Periodic { action, interval, interval_max, idle_factor, trigger: Some(trigger) }
    }
}

impl<T> Periodic<T> {
    /// Limits CPU usage by extending the pause to `idle_factor` times the activation's duration, up to `interval_max`.
    pub fn throttled(self, idle_factor: u32, interval_max: Duration) -> Self {
        Self { idle_factor, interval_max, ..self }
    }

    /// Activates the task immediately, and then on schedule until dropped. A failure that repeats is logged once.
    pub async fn run(mut self, mut activate: impl AsyncFnMut() -> Activation) {
        let mut last_failure = None;
        loop {
            let started = Instant::now();
            let failure = activate().await.err().map(|error| chain(&*error));
            if let Some(error) = &failure
                && failure != last_failure
            {
                tracing::warn!(error, "failed to {}; retrying", self.action);
            }
            last_failure = failure;
            let idle = started.elapsed().saturating_mul(self.idle_factor).min(self.interval_max);
            tokio::select! {
                () = sleep(idle.max(self.interval)) => {}
                Some(()) = async { self.trigger.as_mut()?.changed().await.ok() } => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    /// Returns the seconds at which failing activations of this duration start during 45 simulated seconds.
    async fn starts(schedule: Periodic, duration_s: u64) -> Vec<u64> {
        let origin = Instant::now();
        let mut starts = Vec::new();
        let task = schedule.run(async || {
            starts.push(origin.elapsed().as_secs());
            assert!(starts.len() < 10, "the task doesn't pause");
            sleep(Duration::from_secs(duration_s)).await;
            Err("injected failure".into())
        });
        tokio::time::timeout(Duration::from_secs(45), task).await.unwrap_err();
        starts
    }

    #[tokio::test(start_paused = true)]
    async fn task_starts_immediately_and_is_retried_after_each_pause() {
        assert_eq!(starts(Periodic::new("test", INTERVAL), 2).await, [0, 12, 24, 36]);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_activations_extend_the_pause_up_to_its_limit() {
        let schedule = || Periodic::new("test", INTERVAL).throttled(5, 2 * INTERVAL);
        assert_eq!(starts(schedule(), 1).await, [0, 11, 22, 33, 44]);
        assert_eq!(starts(schedule(), 3).await, [0, 18, 36]);
        assert_eq!(starts(schedule(), 6).await, [0, 26]);
    }

    #[tokio::test(start_paused = true)]
    async fn trigger_wakes_the_task_until_its_sender_is_dropped() {
        let (sender, trigger) = watch::channel(());
        tokio::spawn(async move {
            // The first two changes arrive during an activation, and the third during a pause.
            for delay_s in [1, 1, 6] {
                sleep(Duration::from_secs(delay_s)).await;
                sender.send_replace(());
            }
        });
        let schedule = Periodic::new("test", INTERVAL).wake_on(trigger);
        assert_eq!(starts(schedule, 3).await, [0, 3, 8, 21, 34]);
    }
}

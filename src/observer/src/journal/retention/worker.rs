//! Paces the retention task, so that it leaves the CPU and the log to live changes.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::{Command, Reader};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::journal::Journal;
use crate::journal::maintenance::{self, MaintenanceError};
use crate::journal::proposer::Proposer;

/// Pauses are saved up until they reach this length, because timers are too coarse for shorter ones.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// Runs the steps of one organization's pass.
pub(super) struct Worker<J> {
    pub proposer: Proposer<J>,
    /// Has one permit for all organizations, which take turns step by step.
    turn: Arc<Semaphore>,
    /// The time that steps have taken since the last pause.
    busy: Duration,
    /// The time that all steps have taken.
    pub spent: Duration,
}

impl<J: Journal> Worker<J> {
    pub(super) fn new(proposer: Proposer<J>, turn: Arc<Semaphore>) -> Self {
        Self { proposer, turn, busy: Duration::ZERO, spent: Duration::ZERO }
    }

    /// Reads a new view on a blocking thread, as one step.
    pub(super) async fn read<S: Clone + Send + Sync + 'static, T: Send + 'static>(
        &mut self,
        subject: &S,
        work: impl FnOnce(&dyn Reader, &S) -> Result<T, MaintenanceError> + Send + 'static,
    ) -> Result<T, MaintenanceError> {
        let proposer = self.proposer.clone();
        self.step(maintenance::read(&proposer, subject, work)).await
    }

    /// Proposes a command, as one step.
    pub(super) async fn propose(&mut self, command: Command) -> Result<(), MaintenanceError> {
        let proposer = self.proposer.clone();
        self.step(maintenance::propose(&proposer, command)).await
    }

    /// Runs a step, and then pauses for as long as it took. The task is thus busy at most half of the time.
    pub(super) async fn step<T>(&mut self, step: impl Future<Output = T>) -> T {
        let _turn = self.turn.acquire().await;
        let started = Instant::now();
        let result = step.await;
        let took = started.elapsed();
        self.spent += took;
        self.busy += took;
        if self.busy >= PAUSE_MIN {
            tokio::time::sleep(std::mem::take(&mut self.busy)).await;
        }
        result
    }
}

//! Proposes one organization's commands on the leader. Retries a command that is known to have had no
//! effect, and fails if the outcome is unknown.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_cluster::ProposeError;
use peat_gateway_crypto::sha256;
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_state::command::{PART_BYTES_MAX, StagePart};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::space::ReadError;
use peat_gateway_state::{Command, Outcome, Rejection, RejectionKind};
use tokio::task::JoinError;

use super::Journal;
use crate::metrics::Metrics;

/// Initial backoff after a proposal had no effect because the journal was full or there was no leader.
/// Doubles with each attempt.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(20);
/// Maximum backoff before a command is proposed again.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// The delays between proposals of one command.
const RETRY_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(RETRY_DELAY_MIN)
    .with_max_delay(RETRY_DELAY_MAX)
    .without_max_times();

/// The outcome of a proposal is unknown, the committed state can't be read, or this node lost leadership.
///
/// All of the organization's tasks must be stopped and restarted from the committed state.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestartRequired {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// Another node has become the leader.
    #[error("{}", .0.detail)]
    Fenced(Box<Rejection>),
    #[error("unexpected outcome for a batch: {0:?}")]
    UnexpectedOutcome(Box<Outcome>),
    /// A task panicked or was canceled.
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error("panicked while processing documents")]
    WorkerPanicked,
}

/// Runs work that reads the disk or documents on a blocking thread, so that it doesn't stall other tasks.
///
/// # Errors
/// The committed state can't be read, or the work panicked.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, RestartRequired> {
    Ok(spawn_blocking(work).await??)
}

/// Proposes the observer's commands for one organization, with retries.
#[derive(Clone)]
pub(crate) struct Proposer<J> {
    /// The organization whose journal the commands write to.
    pub org: OrgId,
    /// The interface for reads and proposals.
    pub journal: J,
    /// The observer's counters and gauges.
    pub metrics: Metrics,
}

impl<J: Journal> Proposer<J> {
    /// Stages data that is too large for one command. Returns its ID and the number of parts.
    ///
    /// # Errors
    /// Same as [`Proposer::propose`]. A rejection is returned as the inner error.
    pub(crate) async fn stage(
        &self,
        app: &AppId,
        document: &DocumentKey,
        bytes: &[u8],
    ) -> Result<Result<(Hash32, u32), Rejection>, RestartRequired> {
        let id = Hash32(sha256::digest(bytes));
        let mut parts = 0;
        for chunk in bytes.chunks(PART_BYTES_MAX) {
            let command = Command::StagePart(StagePart {
                fence: self.journal.fence(),
                org_id: self.org.clone(),
                app_id: app.clone(),
                document: document.clone(),
                id,
                part: parts,
                bytes: chunk.to_vec(),
            });
            if let Outcome::Rejected(rejection) = self.propose(&command).await? {
                return Ok(Err(rejection));
            }
            parts += 1;
        }
        Ok(Ok((id, parts)))
    }

    /// Retries a proposal until the cluster returns an outcome. This can take long while the journal is full.
    ///
    /// # Errors
    /// See [`RestartRequired`].
    pub(crate) async fn propose(&self, command: &Command) -> Result<Outcome, RestartRequired> {
        self.propose_with_retries(command, false).await
    }

    /// Like [`Proposer::propose`], but if `can_split` is set, returns a journal-full rejection instead of
    /// retrying.
    ///
    /// # Errors
    /// See [`RestartRequired`].
    pub(crate) async fn propose_with_retries(
        &self,
        command: &Command,
        can_split: bool,
    ) -> Result<Outcome, RestartRequired> {
        let mut delays = RETRY_BACKOFF.build();
        let mut stall = None;
        let mut report_stall = |detail: &str| {
            stall.get_or_insert_with(|| self.metrics.gaps.stall(&self.org, detail));
        };
        loop {
            match self.journal.propose(command.clone()).await {
                Ok(Outcome::Rejected(rejection)) if rejection.kind == RejectionKind::Fenced => {
                    return Err(RestartRequired::Fenced(Box::new(rejection)));
                }
                Ok(Outcome::Rejected(rejection))
                    if can_split && rejection.code == code::JOURNAL_FULL =>
                {
                    return Ok(rejection.into());
                }
                Ok(Outcome::Rejected(rejection)) if rejection.code == code::JOURNAL_FULL => {
                    report_stall(&rejection.detail);
                }
                Ok(Outcome::Rejected(rejection))
                    if rejection.kind == RejectionKind::Unavailable => {}
                Ok(outcome) => return Ok(outcome),
                Err(ProposeError::NoSpace(_)) => report_stall("the cluster is out of disk space"),
                Err(ProposeError::Unavailable(_) | ProposeError::Overloaded) => {}
                Err(error) => return Err(error.into()),
            }
            self.metrics.journal_waits.inc();
            let delay = delays.next().unwrap_or(RETRY_DELAY_MAX);
            tokio::time::sleep(delay).await;
        }
    }
}

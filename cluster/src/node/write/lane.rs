//! Proposing on the leader: one lane stamps the time and hands commands to consensus, in order.
//!
//! ```text
//!  propose ─────────┐                     ┌─ stamp ─► openraft (merges what waits into one append)
//!  leader work ─────┼─► lane (bounded) ───┤
//!  other nodes' ────┘                     └─ each caller waits for its own answer
//! ```
//!
//! A new leader accepts commands only after a quorum's first answer, a few milliseconds after its
//! election is known. Earlier commands wait here.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::raft::responder::Responder;
use openraft::type_config::alias::{CommittedLeaderIdOf, WriteResponderOf};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::node::core::Raft;
use crate::node::core::clocks::Clocks;
use crate::raft::{LogCommand, TypeConfig};
use crate::request::Committed;

/// Commands that may wait for consensus to take them; `propose` holds a place for each, so the lane
/// is never fuller than this.
pub(crate) const LANE_COMMANDS_MAX: usize = 16_384;
/// How long a command waits for a quorum's first answer. A leader without one is cut off, and its callers
/// look for another.
const QUORUM_WAIT_MAX: Duration = Duration::from_millis(100);
/// Most commands that share one timestamp.
const STAMP_BATCH: usize = 512;

/// The result of one attempt to propose a command at a leader.
#[derive(Debug)]
pub(crate) enum Attempt {
    /// The command was committed, and the state machine did or refused it.
    Decided(Committed),
    /// Nothing happened: the node doesn't lead. Holds the leader that the node knows of.
    NotLeader(Option<u64>),
    /// Nothing happened: the disks are nearly full.
    NoSpace(String),
    /// Nothing happened, for another reason.
    Nothing(String),
    /// The command may have been committed.
    Unknown(String),
}

struct Waiting {
    envelope: Bytes,
    /// The leadership that the command must be proposed under; `None` where any will do.
    leader: Option<CommittedLeaderIdOf<TypeConfig>>,
    responder: WriteResponderOf<TypeConfig>,
}

impl Waiting {
    /// Gives the command to consensus.
    ///
    /// # Errors
    /// Consensus has ended. The responder is dropped, so the caller sees it.
    async fn hand_over(self, raft: &Raft, time_ms: u64) -> Result<(), Ended> {
        let data = LogCommand { time_ms, envelope: self.envelope };
        let mut write = raft.write(data).responder(self.responder);
        if let Some(leader) = self.leader {
            write = write.with_leader(leader);
        }
        write.await.map_err(|_| Ended)
    }

    /// Answers a command that consensus never sees: nothing happened. The caller says why.
    fn refuse(self) {
        let refusal =
            ForwardToLeader { reason: ForwardReason::LeaseExpired, ..ForwardToLeader::empty() };
        self.responder.on_complete(Err(ClientWriteError::ForwardToLeader(refusal)));
    }
}

/// Consensus has ended on this node.
struct Ended;

/// Nothing happened: no quorum has answered this leader lately.
struct NoQuorum;

/// Stamps commands and hands them to this node's consensus.
#[derive(Clone)]
pub(crate) struct ProposalLane {
    commands: mpsc::Sender<Waiting>,
    raft: Raft,
    clocks: Arc<Clocks>,
}

impl ProposalLane {
    /// Opens the lane, which closes when the last clone is dropped or consensus ends.
    pub(crate) fn open(raft: Raft, clocks: Arc<Clocks>) -> Self {
        let (commands, waiting) = mpsc::channel(LANE_COMMANDS_MAX);
        tokio::spawn(run(raft.clone(), waiting, clocks.clone()));
        Self { commands, raft, clocks }
    }

    /// Proposes on this node and waits until the command is applied here.
    pub(crate) async fn propose(
        &self,
        envelope: Bytes,
        leader: Option<CommittedLeaderIdOf<TypeConfig>>,
        deadline: Instant,
    ) -> Attempt {
        if let Ok(attempt) = self.attempt(envelope.clone(), leader, deadline).await {
            return attempt;
        }
        let give_up_at = deadline.min(Instant::now() + QUORUM_WAIT_MAX);
        let mut answers = self.raft.data_metrics();
        loop {
            let heard = answers.borrow_and_update().last_quorum_acked;
            if let Ok(attempt) = self.attempt(envelope.clone(), leader, deadline).await {
                return attempt;
            }
            let answered = answers.wait_until(|answers| answers.last_quorum_acked != heard);
            if !matches!(tokio::time::timeout_at(give_up_at, answered).await, Ok(Ok(_))) {
                return Attempt::Nothing("no quorum answers this leader".to_owned());
            }
        }
    }

    async fn attempt(
        &self,
        envelope: Bytes,
        leader: Option<CommittedLeaderIdOf<TypeConfig>>,
        deadline: Instant,
    ) -> Result<Attempt, NoQuorum> {
        let (responder, answer) = ProgressResponder::complete_only();
        let command = Waiting { envelope, leader, responder };
        if self.commands.try_send(command).is_err() {
            let full = "this node's proposal lane is full or closed".to_owned();
            return Ok(Attempt::Nothing(full));
        }
        let answer = tokio::time::timeout_at(deadline, answer).await;
        Ok(match answer {
            Ok(Ok(result)) => match decided(result) {
                Ok(attempt) => attempt,
                // The lane gives the same refusal when the clock is unfit for stamping.
                Err(NoQuorum) => Attempt::Nothing(self.clocks.problem().ok_or(NoQuorum)?),
            },
            Ok(Err(_)) => Attempt::Unknown("consensus ended before it answered".to_owned()),
            Err(_) => Attempt::Unknown("the time ran out after proposing".to_owned()),
        })
    }
}

async fn run(raft: Raft, mut waiting: mpsc::Receiver<Waiting>, clocks: Arc<Clocks>) {
    let mut batch = Vec::with_capacity(STAMP_BATCH);
    while waiting.recv_many(&mut batch, STAMP_BATCH).await > 0 {
        let Ok(time_ms) = clocks.stamp().await else {
            batch.drain(..).for_each(Waiting::refuse);
            continue;
        };
        // Commands that reach consensus together share one write, one sync and one message.
        for command in batch.drain(..) {
            if command.hand_over(&raft, time_ms).await.is_err() {
                return;
            }
        }
    }
}

fn decided(result: ClientWriteResult<TypeConfig>) -> Result<Attempt, NoQuorum> {
    Ok(match result {
        Ok(response) => {
            let applied_index = response.log_id.index;
            match response.data.into_outcome() {
                Some((outcome, index)) => {
                    Attempt::Decided(Committed { outcome, index, applied_index })
                }
                None => Attempt::Unknown("the command was applied without an answer".to_owned()),
            }
        }
        Err(ClientWriteError::ForwardToLeader(forward)) => refused(&forward)?,
        Err(ClientWriteError::LogEntryDiscarded(_)) => {
            Attempt::Unknown("another leader took over while the command was under way".to_owned())
        }
        Err(error) => Attempt::Unknown(error.to_string()),
    })
}

/// Translates a refusal that consensus gave before appending the command.
fn refused(forward: &ForwardToLeader<TypeConfig>) -> Result<Attempt, NoQuorum> {
    match forward.reason {
        ForwardReason::NotLeader => Ok(Attempt::NotLeader(forward.leader_id)),
        ForwardReason::LeadershipTransfer => {
            Ok(Attempt::Nothing("the leader is handing leadership on".to_owned()))
        }
        ForwardReason::LeaseExpired => Err(NoQuorum),
    }
}

/// The time left until `deadline`, in whole ms, for the other side of a wire.
pub(crate) fn remaining_ms(deadline: Instant) -> u64 {
    let left: Duration = deadline.saturating_duration_since(Instant::now());
    left.as_millis() as u64
}

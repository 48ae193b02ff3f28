//! Proposes on the leader. A single lane timestamps commands and submits them to Raft in order.
//!
//! ```text
//!  propose ─────────┐                     ┌─ timestamp ─► openraft (batches them into one append)
//!  leader work ─────┼─► lane (bounded) ───┤
//!  other nodes' ────┘                     └─ each caller waits for its own result
//! ```
//!
//! A new leader accepts commands only after the first quorum ack, a few milliseconds after its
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
use peat_gateway_host::trace::{Span, SpanKind};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::attempt::Attempt;
use super::group_commit::GroupCommits;
use super::spans;
use super::stamps::Stamps;
use crate::node::core::clocks::Clocks;
use crate::node::core::{Core, Raft};
use crate::raft::{LogCommand, TypeConfig};
use crate::request::Committed;
use crate::transport::commits::SentCommitIndex;
use crate::transport::peers::Peers;

/// Maximum number of commands waiting for Raft to accept them. `propose` holds a permit for each, so the lane
/// never exceeds this.
pub(crate) const LANE_COMMANDS_MAX: usize = 16_384;
/// How long a command waits for the next quorum ack, besides two round trips. A leader that gets none is
/// partitioned, and its callers look for another leader.
const QUORUM_WAIT_MAX: Duration = Duration::from_millis(100);
/// Maximum number of commands that share one timestamp.
const STAMP_BATCH: usize = 512;
/// How long after a client's write the followers learn of all commits promptly, so that the client can read it there.
const PROMPT_TIME: Duration = Duration::from_secs(1);

struct Waiting {
    envelope: Bytes,
    /// The leadership that the command must be proposed under; `None` if any is acceptable.
    leader: Option<CommittedLeaderIdOf<TypeConfig>>,
    responder: WriteResponderOf<TypeConfig>,
}

impl Waiting {
    /// Whether the command is a leader task's, for which no client waits.
    fn is_leader_work(&self) -> bool {
        self.leader.is_some()
    }

    /// Submits the command to Raft.
    ///
    /// # Errors
    /// Raft has shut down. The responder is dropped, which notifies the caller.
    async fn submit(self, raft: &Raft, time_ms: u64) -> Result<(), RaftStopped> {
        let data = LogCommand { time_ms, envelope: self.envelope };
        let mut write = raft.write(data).responder(self.responder);
        if let Some(leader) = self.leader {
            write = write.with_leader(leader);
        }
        write.await.map_err(|_| RaftStopped)
    }

    /// Rejects a command without submitting it to Raft, so it has no effect. The caller supplies the reason.
    fn reject(self) {
        let rejection =
            ForwardToLeader { reason: ForwardReason::LeaseExpired, ..ForwardToLeader::empty() };
        self.responder.on_complete(Err(ClientWriteError::ForwardToLeader(rejection)));
    }
}

/// Raft has shut down on this node.
struct RaftStopped;

/// No effect: no quorum has acknowledged this leader recently.
struct NoQuorum;

/// Timestamps commands and submits them to this node's Raft instance.
#[derive(Clone)]
pub(crate) struct ProposalLane {
    commands: mpsc::Sender<Waiting>,
    raft: Raft,
    clocks: Arc<Clocks>,
    peers: Arc<Peers>,
}

impl ProposalLane {
    /// Opens the lane, which closes when the last clone is dropped or Raft shuts down.
    pub(crate) fn open(core: &Core, groups: Arc<GroupCommits>, sent: SentCommitIndex) -> Self {
        let (commands, waiting) = mpsc::channel(LANE_COMMANDS_MAX);
        let raft = core.raft.clone();
        let clocks = core.clocks.clone();
        tokio::spawn(run(raft.clone(), waiting, Stamps::new(core), groups, sent));
        Self { commands, raft, clocks, peers: core.peers.clone() }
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
        let give_up_at =
            deadline.min(Instant::now() + QUORUM_WAIT_MAX + 2 * self.peers.round_trip());
        let mut metrics = self.raft.data_metrics();
        loop {
            let last_ack = metrics.borrow_and_update().last_quorum_acked;
            if let Ok(attempt) = self.attempt(envelope.clone(), leader, deadline).await {
                return attempt;
            }
            let acked = metrics.wait_until(|metrics| metrics.last_quorum_acked != last_ack);
            if !matches!(tokio::time::timeout_at(give_up_at, acked).await, Ok(Ok(_))) {
                return Attempt::Unavailable("this leader has no contact with a quorum".to_owned());
            }
        }
    }

    async fn attempt(
        &self,
        envelope: Bytes,
        leader: Option<CommittedLeaderIdOf<TypeConfig>>,
        deadline: Instant,
    ) -> Result<Attempt, NoQuorum> {
        let (responder, result) = ProgressResponder::complete_only();
        let command = Waiting { envelope, leader, responder };
        let mut span = Span::child("raft.commit", SpanKind::Internal);
        if self.commands.try_send(command).is_err() {
            span.fail("unavailable");
            let full = "this node's proposal lane is full or closed".to_owned();
            return Ok(Attempt::Unavailable(full));
        }
        let result = tokio::time::timeout_at(deadline, result).await;
        spans::end_commit(span, result.as_ref().ok().and_then(|sent| sent.as_ref().ok()));
        Ok(match result {
            Ok(Ok(result)) => match decided(result) {
                Ok(attempt) => attempt,
                // The lane returns the same error when the clock is too far off to timestamp commands.
                Err(NoQuorum) => Attempt::Unavailable(self.clocks.problem().ok_or(NoQuorum)?),
            },
            Ok(Err(_)) => Attempt::Unknown("consensus stopped before it responded".to_owned()),
            Err(_) => Attempt::Unknown("timed out after proposing".to_owned()),
        })
    }
}

async fn run(
    raft: Raft,
    mut waiting: mpsc::Receiver<Waiting>,
    mut stamps: Stamps,
    groups: Arc<GroupCommits>,
    sent: SentCommitIndex,
) {
    let mut batch = Vec::with_capacity(STAMP_BATCH);
    let mut prompt_until = Instant::now();
    while waiting.recv_many(&mut batch, STAMP_BATCH).await > 0 {
        gather(&mut batch, &mut waiting, &groups).await;
        let now = Instant::now();
        if !batch.iter().all(Waiting::is_leader_work) {
            prompt_until = now + PROMPT_TIME;
        }
        sent.expect_entries(groups.next_entries_by(now).filter(|_| now >= prompt_until));
        let Some(time_ms) = stamps.next(&raft).await else {
            batch.drain(..).for_each(Waiting::reject);
            continue;
        };
        // Commands that reach consensus together share one write, one sync and one message.
        for command in batch.drain(..) {
            if command.submit(&raft, time_ms).await.is_err() {
                return;
            }
        }
    }
}

/// Adds the other commands of a group commit to its first ones, which would otherwise get a round of their own. A client's
/// command ends the wait.
async fn gather(
    batch: &mut Vec<Waiting>,
    waiting: &mut mpsc::Receiver<Waiting>,
    groups: &GroupCommits,
) {
    let mut recorded = 0;
    loop {
        let arrived = &batch[recorded..];
        let members = arrived.iter().filter(|command| command.is_leader_work()).count();
        let deadline = groups.record_arrivals(members, Instant::now());
        let Some(deadline) = deadline.filter(|_| members == arrived.len()) else { return };
        recorded = batch.len();
        let more = waiting.recv_many(batch, STAMP_BATCH - recorded);
        if !matches!(tokio::time::timeout_at(deadline, more).await, Ok(1..)) {
            return;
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
                None => Attempt::Unknown("the command was applied without a result".to_owned()),
            }
        }
        Err(ClientWriteError::ForwardToLeader(forward)) => not_appended(&forward)?,
        Err(ClientWriteError::LogEntryDiscarded(_)) => {
            Attempt::Unknown("another leader took over while the command was in flight".to_owned())
        }
        Err(error) => Attempt::Unknown(error.to_string()),
    })
}

/// Translates an error that Raft returned before appending the command.
fn not_appended(forward: &ForwardToLeader<TypeConfig>) -> Result<Attempt, NoQuorum> {
    match forward.reason {
        ForwardReason::NotLeader => Ok(Attempt::NotLeader(forward.leader_id)),
        ForwardReason::LeadershipTransfer => {
            Ok(Attempt::Unavailable("a leadership transfer is in progress".to_owned()))
        }
        ForwardReason::LeaseExpired => Err(NoQuorum),
    }
}

/// Returns the time left until `deadline` in whole ms, to send to another node.
pub(crate) fn remaining_ms(deadline: Instant) -> u64 {
    let left: Duration = deadline.saturating_duration_since(Instant::now());
    left.as_millis() as u64
}

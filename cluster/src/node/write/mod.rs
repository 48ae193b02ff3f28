//! Proposes writes. An admitted write gets a permit from `fairness`, and then goes to the local
//! `lane` or through `forward` to the leader.

mod attempt;
pub(crate) mod fairness;
pub(super) mod forward;
mod group_commit;
mod lane;
pub(super) mod spans;
mod stamps;
pub(super) mod streams;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_state::command::ENVELOPE_BYTES_MAX;
use peat_gateway_state::{Envelope, codec};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::core::{Core, RETRY_DELAY, SHUTTING_DOWN};
use super::find_leader::{FindLeader, LeaderFinder};
use super::versions::Versions;
use crate::alarm_kinds::AlarmKind;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, is_injected};
use crate::config::WriteLimits;
use crate::error::ProposeError;
use crate::node::roles::RoleWatch;
use crate::request::Committed;
use crate::transport::commits::SentCommitIndex;
use attempt::Attempt;
use fairness::{FairPermits, WriteCounts, organization};
use forward::Forwarder;
use group_commit::GroupCommits;
use lane::ProposalLane;

/// Maximum number of in-flight leader work proposals. These permits are separate, so that clients can't
/// starve leader work.
const LEADER_PROPOSALS_MAX: usize = 1_024;
/// Maximum time to wait for a leader to accept a proposal, even if the proposal's timeout is longer. The round trips
/// of an election are added to it.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(2);

/// The queues that proposals wait in, and their bounds.
pub(crate) struct WriteQueues {
    lane: ProposalLane,
    forwarder: Forwarder,
    permits: FairPermits,
    pub(crate) apply_lag_max: u64,
    leader_proposals: Semaphore,
    pub(crate) group_commits: Arc<GroupCommits>,
}

impl WriteQueues {
    pub(super) fn open(
        core: &Core,
        limits: WriteLimits,
        sent_commit: SentCommitIndex,
        shutdown: &CancellationToken,
    ) -> Self {
        let group_commits = Arc::<GroupCommits>::default();
        Self {
            lane: ProposalLane::open(core, group_commits.clone(), sent_commit),
            forwarder: Forwarder::new(core.raft.clone(), shutdown.clone()),
            permits: FairPermits::new(limits),
            apply_lag_max: limits.apply_lag_max,
            leader_proposals: Semaphore::new(LEADER_PROPOSALS_MAX),
            group_commits,
        }
    }

    pub(crate) fn counts(&self) -> WriteCounts {
        self.permits.counts()
    }
}

/// Proposes the commands of clients, of other nodes and of leader work.
pub(crate) struct Proposals<'a> {
    pub(crate) core: &'a Core,
    pub(crate) queues: &'a WriteQueues,
    pub(crate) versions: Versions<'a>,
}

impl Proposals<'_> {
    pub(crate) async fn propose(
        &self,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<Committed, ProposeError> {
        if envelope.command.is_leader_work() {
            return self.propose_leader_work(envelope, timeout).await;
        }
        if let Some(reason) = self.core.corruption() {
            return Err(ProposeError::Unavailable(reason));
        }
        if let Some(objection) = super::other_clusters::objection(self.core) {
            return Err(ProposeError::Unavailable(objection.to_string()));
        }
        self.versions.admit(&envelope.command).await?;
        let bytes = encode(envelope)?;
        if let Err(behind) = self.check_apply_lag() {
            self.queues.permits.count_lag_rejection();
            return Err(behind);
        }
        let deadline = Instant::now() + timeout;
        let mut give_up_at =
            Instant::now() + timeout.min(LEADER_WAIT_MAX + 8 * self.core.peers.round_trip());
        let _permit =
            self.queues.permits.acquire(organization(&envelope.command), give_up_at).await?;
        let mut changes = RoleWatch::new(self.core);
        // Why an earlier attempt may have been applied. A command with an idempotency key can be
        // retried, because a duplicate gets the stored result.
        let mut unknown = None;
        let is_idempotent = envelope.idempotency.is_some();
        #[cfg(any(test, feature = "mutants"))]
        let is_idempotent = is_idempotent || is_injected(Bug::UnknownTriedAgain);
        loop {
            let failed = match self.attempt(bytes.clone(), deadline).await {
                Attempt::Decided(committed) => return Ok(committed),
                Attempt::NoSpace(reason) => ProposeError::NoSpace(reason),
                Attempt::Unknown(reason) => {
                    unknown = Some(reason.clone());
                    // Only a retry can reveal the outcome, so retries may use the whole timeout.
                    give_up_at = deadline;
                    ProposeError::Unknown(reason)
                }
                Attempt::NotLeader(_) => {
                    ProposeError::Unavailable("the target node is no longer the leader".to_owned())
                }
                Attempt::Unavailable(reason) => ProposeError::Unavailable(reason),
            };
            let is_safe = match &failed {
                ProposeError::Unavailable(_) => true,
                ProposeError::Unknown(_) => is_idempotent,
                _ => false,
            };
            // The next attempt goes to whichever node is the leader by then.
            let retry_at = Instant::now() + RETRY_DELAY;
            if !is_safe || retry_at >= give_up_at {
                return Err(unknown.map_or(failed, ProposeError::Unknown));
            }
            if let Ok(false) = tokio::time::timeout_at(retry_at, changes.changed()).await {
                let shutting_down = ProposeError::Unavailable(SHUTTING_DOWN.to_owned());
                return Err(unknown.map_or(shutting_down, ProposeError::Unknown));
            }
        }
    }

    /// Rejects writes while this node has too many unapplied entries, which a new write would have to wait for.
    fn check_apply_lag(&self) -> Result<(), ProposeError> {
        let limit = self.queues.apply_lag_max;
        let lag = self.core.store.last_log_index().saturating_sub(self.core.store.applied_index());
        if lag <= limit { Ok(()) } else { Err(ProposeError::Behind { lag, limit }) }
    }

    /// Makes one attempt on the currently known leader.
    async fn attempt(&self, envelope: Bytes, deadline: Instant) -> Attempt {
        let finder = LeaderFinder { raft: self.core.raft.clone(), peers: self.core.peers.clone() };
        match finder.find() {
            Ok(None) => match self.local_rejection(&envelope) {
                Some(rejection) => rejection,
                None => self.queues.lane.propose(envelope, None, deadline).await,
            },
            Ok(Some(leader)) => self.queues.forwarder.propose(&leader, envelope, deadline).await,
            Err(error) => Attempt::Unavailable(error.to_string()),
        }
    }

    /// Proposes a command that another node forwarded. The command is never forwarded again.
    pub(crate) async fn propose_locally(&self, envelope: Bytes, timeout: Duration) -> Attempt {
        if envelope.len() > ENVELOPE_BYTES_MAX {
            return Attempt::Unavailable("the command is too large".to_owned());
        }
        if let Err(reason) = self.versions.admit_envelope(&envelope) {
            return Attempt::Unavailable(reason);
        }
        if let Err(behind) = self.check_apply_lag() {
            return Attempt::Unavailable(behind.to_string());
        }
        match self.core.leader() {
            Some(leader) if leader == self.core.node_id() => {
                if let Some(rejection) = self.local_rejection(&envelope) {
                    return rejection;
                }
                self.queues.lane.propose(envelope, None, Instant::now() + timeout).await
            }
            leader => Attempt::NotLeader(leader.map(|leader| leader.0)),
        }
    }

    pub(crate) async fn propose_leader_work(
        &self,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<Committed, ProposeError> {
        let fence = envelope.command.fence().ok_or(ProposeError::NotLeader)?;
        self.versions.admit(&envelope.command).await?;
        let bytes = encode(envelope)?;
        #[cfg(any(test, feature = "mutants"))]
        if is_injected(Bug::OldEpochAccepted) {
            return match self.attempt(bytes, Instant::now() + timeout).await {
                Attempt::Decided(committed) => Ok(committed),
                _ => Err(ProposeError::Unavailable("there is no leader".to_owned())),
            };
        }
        let leader = self.core.raft.as_leader().map_err(|_| ProposeError::NotLeader)?;
        if leader.term() != fence.term {
            return Err(ProposeError::NotLeader);
        }
        if !envelope.command.describe().effect.is_accepted_on_full_disk()
            && let Some(reason) = self.core.health.no_space()
        {
            return Err(ProposeError::NoSpace(reason));
        }
        let _permit =
            self.queues.leader_proposals.try_acquire().map_err(|_| ProposeError::Overloaded)?;
        let leadership = Some(leader.to_committed_leader_id());
        match self.queues.lane.propose(bytes, leadership, Instant::now() + timeout).await {
            Attempt::Decided(committed) => Ok(committed),
            Attempt::NotLeader(_) => Err(ProposeError::NotLeader),
            Attempt::NoSpace(reason) => Err(ProposeError::NoSpace(reason)),
            Attempt::Unavailable(reason) => Err(ProposeError::Unavailable(reason)),
            Attempt::Unknown(reason) => Err(ProposeError::Unknown(reason)),
        }
    }

    /// Returns this leader's rejection of a client command, if any.
    fn local_rejection(&self, envelope: &Bytes) -> Option<Attempt> {
        let clock_wrong = || self.core.health.detail(AlarmKind::ClockWrong);
        if let Some(reason) = self.core.health.unhealthy_reason().or_else(clock_wrong) {
            return Some(Attempt::Unavailable(reason));
        }
        let reason = self.core.health.no_space()?;
        let is_allowed = codec::decode_exact::<Envelope>(envelope)
            .is_ok_and(|envelope| envelope.command.describe().effect.is_accepted_on_full_disk());
        (!is_allowed).then_some(Attempt::NoSpace(reason))
    }
}

fn encode(envelope: &Envelope) -> Result<Bytes, ProposeError> {
    let bytes = codec::encode(envelope);
    if bytes.len() > ENVELOPE_BYTES_MAX {
        let bytes = bytes.len();
        let limit = ENVELOPE_BYTES_MAX;
        return Err(ProposeError::TooLarge { bytes, limit });
    }
    Ok(bytes.into())
}

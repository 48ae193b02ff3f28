//! The leader's side of a read: its position, and the confirmation of its term by the other voters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;

use super::error::RoundError;
use super::rounds::{ReadIndexSource, round_timeout};
use super::voters::{Confirmed, Voters};
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, is_injected};
use crate::node::core::Raft;
use crate::raft::Vote;
use crate::status::Leadership;
use crate::store::Store;
use crate::transport::commits::SentCommitIndex;
use crate::transport::peers::Peers;

/// How long to wait for the voters, besides two round trips, before falling back to openraft's confirmation, which takes
/// a heartbeat.
const VOTE_TIMEOUT: Duration = Duration::from_millis(50);

/// The parts of a node from which a leader derives its term and read index.
pub(crate) struct LeaderState {
    pub(crate) node_id: u64,
    pub(crate) raft: Raft,
    pub(crate) store: Store,
    pub(crate) peers: Arc<Peers>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// The highest commit index that this node has sent to followers.
    pub(crate) sent_commit: SentCommitIndex,
}

/// The term and read index of a leader that has applied an entry from its own term and hasn't voted for
/// a candidate in a later term.
#[derive(Clone, Copy)]
pub(super) struct Position {
    term: u64,
    node_id: u64,
    /// The index that a read must wait for. Valid once a quorum confirms the term after this
    /// position was taken.
    pub(super) index: u64,
}

impl Position {
    /// Whether this vote is still for this leader and term, so that its owner hasn't voted for a later leader.
    pub(super) fn is_current(&self, vote: &Vote) -> bool {
        vote.leader_id.term == self.term && vote.leader_id.voted_for == self.node_id
    }
}

impl LeaderState {
    /// This node's latest vote, including one that is still being persisted.
    pub(super) fn vote(&self) -> Option<Vote> {
        self.store.latest_vote()
    }

    /// Returns this leader's position. Returns `None` if the node isn't the leader, hasn't applied an entry
    /// from its term yet, or has voted in a later term.
    pub(super) fn position(&self) -> Option<Position> {
        let Leadership::Leader { term, .. } = *self.leadership.borrow() else { return None };
        let index = self.store.applied_index().max(self.sent_commit.index());
        let position = Position { term, node_id: self.node_id, index };
        self.vote().is_some_and(|vote| position.is_current(&vote)).then_some(position)
    }

    /// Returns the read index if `vote` is for this leader's term, and `node` and this leader form
    /// a quorum.
    pub(super) fn index_with(&self, node: u64, vote: &Vote) -> Option<u64> {
        let position = self.position()?;
        let confirmed = BTreeSet::from([self.node_id, node]);
        (position.is_current(vote) && self.is_quorum(&confirmed)).then_some(position.index)
    }

    /// Records that a read on another node is waiting for this index, so that the commit is sent immediately.
    pub(super) fn request_commit_notification(&self, index: u64) {
        self.sent_commit.need(index);
    }

    /// Whether these nodes are a majority of the voters, or of both voter sets during a membership change.
    pub(super) fn is_quorum(&self, nodes: &BTreeSet<u64>) -> bool {
        #[cfg(any(test, feature = "mutants"))]
        if is_injected(Bug::LeaderUnconfirmed) {
            return true;
        }
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let sets = metrics.membership_config.membership().get_joint_config();
        let majority =
            |voters: &BTreeSet<u64>| voters.intersection(nodes).count() > voters.len() / 2;
        !sets.is_empty() && sets.iter().all(majority)
    }

    /// Returns the IDs and peer addresses of the other voters.
    pub(super) fn others(&self) -> Vec<(u64, String)> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let others = membership.voter_ids().filter(|node| *node != self.node_id);
        others
            .filter_map(|node| Some((node, membership.get_node(&node)?.peer_address.clone())))
            .collect()
    }
}

/// Confirms this node's leadership with a quorum.
pub(super) struct Confirm {
    leader_state: Arc<LeaderState>,
    voters: Voters,
}

impl Confirm {
    pub(super) fn new(leader_state: Arc<LeaderState>) -> Self {
        Self { voters: Voters::new(leader_state.peers.clone()), leader_state }
    }

    /// Queries the other voters until a quorum has confirmed. Returns `None` if this node isn't the leader.
    async fn confirm_by_votes(leader_state: &LeaderState, voters: &mut Voters) -> Option<u64> {
        let position = leader_state.position()?;
        let mut confirmed = BTreeSet::from([leader_state.node_id]);
        if leader_state.is_quorum(&confirmed) {
            return Some(position.index);
        }
        let number = voters.query(&leader_state.others());
        loop {
            let Confirmed { node, vote } = voters.next(number).await?;
            if position.is_current(&vote) {
                confirmed.insert(node);
            }
            if leader_state.is_quorum(&confirmed) {
                return Some(position.index);
            }
        }
    }
}

impl ReadIndexSource for Confirm {
    fn timeout(&self) -> Duration {
        round_timeout(&self.leader_state.peers)
    }

    async fn request_index(&mut self) -> Result<u64, RoundError> {
        let Self { leader_state, voters } = self;
        let timeout = VOTE_TIMEOUT + 2 * leader_state.peers.round_trip();
        let confirmation =
            tokio::time::timeout(timeout, Self::confirm_by_votes(leader_state, voters));
        if let Ok(Some(index)) = confirmation.await {
            return Ok(index);
        }
        let linearizer = leader_state.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        let linearizer = linearizer.map_err(|error| RoundError::Unconfirmed(error.into()))?;
        Ok(linearizer.read_log_id().index())
    }
}

//! Linearizable reads. All waiting reads share one request to the leader, which responds immediately if the
//! requesting node and the leader form a quorum.
//!
//! ```text
//!  reads a b c ──► round 1: "read index? I voted for your term" ──► leader: so did I, a quorum: 90
//!  reads   d e ─── wait ─► round 2 …          a b c wait for 90, then read ◄──┘
//!
//!  the leader's own reads, and larger clusters: the leader queries the other voters for their current vote
//! ```
//!
//! A read may use only a round that started after the read arrived, because an older round's index may miss a
//! write that was acknowledged before the read (Raft §6.4). The same applies to requests from other nodes.
//!
//! *Why that is sufficient.* A voter whose vote is still for term 7 after the read arrived had not voted for a
//! later candidate before that. If this holds for a quorum, no later leader was elected before the read
//! arrived, so every write acknowledged by then was committed in term 7 or earlier. The leader of term 7 has
//! applied an entry from its own term, and hence all older entries, and is the first to know of each commit in
//! term 7. The read index is the higher of the leader's applied index and the commit index sent to followers,
//! because a follower may have applied further than the leader, and a client may already have read from it.
//!
//! Leases are never used, because a restarted follower loses its lease but keeps its vote.

mod client;
mod error;
mod leader;
mod rounds;
pub(crate) mod view;
mod voters;

use std::sync::Arc;

use peat_gateway_proto::cluster as proto;
use tokio::time::Instant;

use super::find_leader::FindLeader;
use crate::wire::stored::vote_from_stored;
use client::ReadIndexClient;
use error::RoundError;
use leader::Confirm;
use rounds::{Rounds, round_timeout};

pub(crate) use leader::LeaderState;

/// Obtains the index for linearizable reads, in rounds that concurrent reads share.
#[derive(Clone)]
pub(crate) struct ReadRounds {
    reads: Rounds,
    confirmations: Rounds,
    leader_state: Arc<LeaderState>,
}

impl ReadRounds {
    /// Starts the rounds, which stop when all clones are dropped.
    pub(crate) fn start(leader_state: LeaderState, leader: impl FindLeader) -> Self {
        let leader_state = Arc::new(leader_state);
        let confirmations = Rounds::start(Confirm::new(leader_state.clone()));
        let reads = Rounds::start(ReadIndexClient::new(
            leader,
            leader_state.clone(),
            confirmations.clone(),
        ));
        Self { reads, confirmations, leader_state }
    }

    /// Returns an index that contains every write acknowledged before this call.
    ///
    /// # Errors
    /// No leader confirmed an index in time. The caller may retry.
    pub(crate) async fn index(&self, deadline: Instant) -> Result<u64, RoundError> {
        self.reads.index(deadline).await
    }

    /// Returns the read index if this node is the leader. The request is never forwarded to another
    /// leader.
    ///
    /// # Errors
    /// This node isn't the leader, or no quorum confirmed its leadership.
    pub(crate) async fn index_as_leader(&self) -> Result<u64, RoundError> {
        self.confirmations.index(Instant::now() + round_timeout(&self.leader_state.peers)).await
    }

    /// Returns the read index for another node, whose vote counts toward the confirming quorum.
    ///
    /// # Errors
    /// This node isn't the leader, or no quorum confirmed its leadership.
    pub(crate) async fn index_for(
        &self,
        from: u64,
        request: &proto::ReadQuestion,
    ) -> Result<u64, RoundError> {
        let immediate = match &request.vote {
            Some(vote) => self.leader_state.index_with(from, &vote_from_stored(vote)),
            _ => None,
        };
        let index = match immediate {
            Some(index) => index,
            None => self.index_as_leader().await?,
        };
        self.leader_state.request_commit_notification(index);
        Ok(index)
    }
}

//! Linearizable reads: one question to the leader for all reads that wait, answered at once where the asker
//! and the leader are a quorum.
//!
//! ```text
//!  reads a b c ──► round 1: "the index? I stand by your term" ──► leader: so do I, that is a quorum: 90
//!  reads   d e ─── wait ─► round 2 …          a b c wait for 90, then read ◄──┘
//!
//!  the leader's own reads, and larger clusters: the leader asks the other voters which term they stand by
//! ```
//!
//! A read may use only a round that began after the read arrived: an older round's index may lack a
//! write that was acknowledged before the read (Raft §6.4). The same holds for the questions of nodes.
//!
//! *Why that is enough.* A voter that stands by term 7 after the read arrived has promised its vote
//! to no later candidate before. Where a quorum does, no later leader was elected before the read
//! arrived, so every write that was acknowledged by then was committed under term 7 or an older
//! one. The leader of term 7 has applied an entry of its own term, and hence all older entries, and
//! is the first to know each commit of term 7. The read index is the higher of the leader's applied
//! index and the commit index sent to followers: a follower may be ahead in applying, and a client
//! may already have read there.
//!
//! Leases are never used: a restarted follower forgets a lease, but not its vote.

mod leader;
mod leaders_stream;
mod rounds;
pub(crate) mod view;
mod voters;

use std::sync::Arc;

use peat_gateway_proto::cluster as proto;
use tokio::time::Instant;

use super::find_leader::FindLeader;
use crate::wire::stored::vote_from_stored;
use leader::Confirm;
use leaders_stream::Ask;
use rounds::{ROUND_TIMEOUT, Rounds};

pub(crate) use leader::Standing;

/// Obtains the index for linearizable reads, in rounds that concurrent reads share.
#[derive(Clone)]
pub(crate) struct ReadRounds {
    reads: Rounds,
    confirmations: Rounds,
    standing: Arc<Standing>,
}

impl ReadRounds {
    /// Starts the rounds; they end when all clones are gone.
    pub(crate) fn start(standing: Standing, leader: impl FindLeader) -> Self {
        let standing = Arc::new(standing);
        let confirmations = Rounds::start(Confirm::new(standing.clone()));
        let reads = Rounds::start(Ask::new(leader, standing.clone(), confirmations.clone()));
        Self { reads, confirmations, standing }
    }

    /// Returns an index that contains every write acknowledged before this call.
    ///
    /// # Errors
    /// No leader confirmed an index in time. The caller may try again.
    pub(crate) async fn index(&self, deadline: Instant) -> Result<u64, String> {
        self.reads.index(deadline).await
    }

    /// Returns the read index where this node leads; the question is never passed on to another
    /// leader.
    ///
    /// # Errors
    /// This node doesn't lead, or no quorum confirmed it.
    pub(crate) async fn index_as_leader(&self) -> Result<u64, String> {
        self.confirmations.index(Instant::now() + ROUND_TIMEOUT).await
    }

    /// Returns the read index for another node, whose vote counts towards the confirming quorum.
    ///
    /// # Errors
    /// This node doesn't lead, or no quorum confirmed it.
    pub(crate) async fn index_for(
        &self,
        asker: u64,
        question: &proto::ReadQuestion,
    ) -> Result<u64, String> {
        let at_once = match &question.vote {
            Some(vote) => self.standing.index_with(asker, &vote_from_stored(vote)),
            _ => None,
        };
        let index = match at_once {
            Some(index) => index,
            None => self.index_as_leader().await?,
        };
        self.standing.needed_elsewhere(index);
        Ok(index)
    }
}

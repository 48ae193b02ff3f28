//! Tracks the other nodes' votes and the entries that they acknowledged as durable.
//!
//! Raft assumes that a node never loses a vote or an ack. A disk that is rolled back (an old copy of the data
//! directory, a restored virtual machine) does lose them, and nothing on that disk reveals the loss. So the
//! node that received a vote or ack records it too.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::raft::{AppendError, AppendResult};
use peat_gateway_proto::stored as proto;
use tonic::Status;

use super::admission::LogRateLimiter;
use crate::raft::{PersistedAck, TypeConfig, Vote};
use crate::wire::stored::{log_id_from_stored, log_id_to_stored};

/// The latest vote or ack from each node, shared by all connections.
#[derive(Clone, Default)]
pub(crate) struct PeerAcks(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    of: BTreeMap<u64, PersistedAck>,
    /// Whether any record has changed since the last [`PeerAcks::take_new`].
    is_new: bool,
}

impl PeerAcks {
    /// Loads the votes and acks that this node persisted before its restart.
    pub(crate) fn load(&self, stored: Vec<proto::Promise>) {
        for ack in stored {
            let acknowledged = ack.acknowledged.as_ref().map(log_id_from_stored);
            self.record(ack.node_id, PersistedAck { term: ack.term, acknowledged });
        }
    }

    /// Records a vote or ack, unless a newer one is known.
    pub(super) fn record(&self, node: u64, ack: PersistedAck) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = known.of.entry(node).or_default();
        if !ack.is_lost_by(before) {
            return;
        }
        *before = ack;
        known.is_new = true;
    }

    /// Records that a node is the leader, and so has voted for itself.
    pub(crate) fn record_leader(&self, vote: &Vote) {
        let ack = PersistedAck { term: vote.leader_id.term, acknowledged: None };
        self.record(vote.leader_id.voted_for, ack);
    }

    /// Returns a node's latest vote or ack.
    pub(crate) fn of(&self, node: u64) -> Option<PersistedAck> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).of.get(&node).copied()
    }

    /// Returns each node's latest vote or ack, in the stored form.
    pub(crate) fn all(&self) -> Vec<proto::Promise> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.of.iter().map(|(node, ack)| ack_to_stored(*node, ack)).collect()
    }

    /// Returns all votes and acks, if any has changed since the last call.
    pub(crate) fn take_new(&self) -> Option<Vec<proto::Promise>> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = std::mem::take(&mut known.is_new);
        drop(known);
        is_new.then(|| self.all())
    }
}

/// Encodes a node's vote or ack.
pub(crate) fn ack_to_stored(node_id: u64, ack: &PersistedAck) -> proto::Promise {
    proto::Promise {
        node_id,
        term: ack.term,
        acknowledged: ack.acknowledged.as_ref().map(log_id_to_stored),
    }
}

/// Checks one follower's responses against its earlier acks.
pub(super) struct Follower {
    node_id: u64,
    /// The term of the last append that was sent.
    term: AtomicU64,
    peer_acks: PeerAcks,
    notice: LogRateLimiter,
}

impl Follower {
    pub(super) fn new(node_id: u64, peer_acks: PeerAcks) -> Self {
        Self { node_id, term: AtomicU64::new(0), peer_acks, notice: LogRateLimiter::default() }
    }

    /// Records the term in which an append is sent.
    pub(super) fn record_term(&self, term: u64) {
        self.term.store(term, Ordering::Relaxed);
    }

    /// Records that the node granted its vote in a term.
    pub(super) fn record_vote(&self, term: u64) {
        self.peer_acks.record(self.node_id, PersistedAck { term, acknowledged: None });
    }

    /// Records the entries that a response acknowledges, and checks a conflict against earlier acks.
    ///
    /// # Errors
    /// The follower is missing entries that it acknowledged as durable in this term. openraft must not see
    /// such a response, or it would shut this node down.
    pub(super) fn check(&self, response: &AppendResult<TypeConfig>) -> Result<(), Status> {
        let term = self.term.load(Ordering::Relaxed);
        match response {
            Ok(acknowledged) => {
                let ack = PersistedAck { term, acknowledged: *acknowledged };
                self.peer_acks.record(self.node_id, ack);
                Ok(())
            }
            Err(AppendError::Conflict { log_id: lacks, .. }) => {
                let known = self.peer_acks.of(self.node_id).filter(|ack| ack.term == term);
                let had = known.and_then(|ack| ack.acknowledged);
                match had {
                    Some(had) if had.index >= lacks.index => {
                        Err(self.rolled_back(had.index, lacks.index))
                    }
                    _ => Ok(()),
                }
            }
            Err(AppendError::HigherVote(_)) => Ok(()),
        }
    }

    fn rolled_back(&self, had: u64, lacks: u64) -> Status {
        if self.notice.due() {
            tracing::error!(
                node = format!("{:016x}", self.node_id),
                acknowledged = had,
                lacks,
                "a node is missing log entries that it acknowledged as durable: its disk was rolled back. It receives no \
                 more entries and doesn't count toward a quorum; that node's alarm in `peat-gateway cluster status` \
                 explains how to repair it"
            );
        }
        Status::data_loss(format!(
            "it acknowledged log entry {had} as durable, but is missing entry {lacks}: its disk was rolled back"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::stored::log_id;

    fn ack(term: u64, entry: Option<(u64, u64)>) -> PersistedAck {
        PersistedAck { term, acknowledged: entry.map(|(term, index)| log_id(term, index)) }
    }

    #[test]
    fn shorter_log_is_data_loss_only_in_the_term_of_the_ack() {
        let recorded = ack(4, Some((3, 90)));
        for remembers in [(4, Some((3, 90))), (4, Some((4, 91))), (5, Some((3, 80))), (5, None)] {
            assert!(!recorded.is_lost_by(&ack(remembers.0, remembers.1)), "{remembers:?}");
        }
        for forgets in [(4, Some((3, 89))), (4, None), (3, Some((3, 90)))] {
            assert!(recorded.is_lost_by(&ack(forgets.0, forgets.1)), "{forgets:?}");
        }
    }

    #[test]
    fn latest_ack_is_kept_and_reported_once() {
        let peer_acks = PeerAcks::default();
        assert_eq!(peer_acks.take_new(), None);
        peer_acks.record(7, ack(2, Some((2, 9))));
        peer_acks.record(7, ack(2, Some((2, 5))));
        assert_eq!(peer_acks.of(7), Some(ack(2, Some((2, 9)))));
        let taken = peer_acks.take_new().unwrap();
        assert_eq!(peer_acks.take_new(), None);
        let next = PeerAcks::default();
        next.load(taken);
        assert_eq!(next.of(7), peer_acks.of(7));
        // A node that votes in a new term may have to truncate entries from the old one.
        peer_acks.record(7, ack(3, None));
        assert_eq!(peer_acks.of(7), Some(ack(3, None)));
    }

    #[test]
    fn response_from_a_follower_that_lost_acked_entries_is_withheld_from_raft() {
        let follower = Follower::new(7, PeerAcks::default());
        follower.record_term(2);
        let lacks = |index| Err(AppendError::Conflict { log_id: log_id(2, index), hint: None });
        assert!(follower.check(&lacks(5)).is_ok(), "a leader probes for the last matching entry");
        assert!(follower.check(&Ok(Some(log_id(2, 9)))).is_ok());
        assert!(follower.check(&lacks(10)).is_ok());
        let error = follower.check(&lacks(9)).unwrap_err();
        assert!(error.message().contains("rolled back"), "{error}");
        follower.record_term(3);
        assert!(follower.check(&lacks(9)).is_ok(), "a new leader may truncate uncommitted entries");
    }
}

//! Tracks the other nodes' votes and the entries that they acknowledged as durable.
//!
//! Raft assumes that a node never loses a vote or an ack. A disk that is rolled back (an old copy of the data
//! directory, a restored virtual machine) does lose them, and nothing on that disk reveals the loss. So the
//! node that received a vote or ack records it too.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::raft::{StreamAppendError, StreamAppendResult};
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
        for promise in stored {
            let acknowledged = promise.acknowledged.as_ref().map(log_id_from_stored);
            self.note(promise.node_id, PersistedAck { term: promise.term, acknowledged });
        }
    }

    /// Records a vote or ack, unless a newer one is known.
    pub(super) fn note(&self, node: u64, promise: PersistedAck) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = known.of.entry(node).or_default();
        if !promise.is_forgotten(before) {
            return;
        }
        *before = promise;
        known.is_new = true;
    }

    /// Records that a node is the leader, and so has voted for itself.
    pub(crate) fn leads(&self, vote: &Vote) {
        let promise = PersistedAck { term: vote.leader_id.term, acknowledged: None };
        self.note(vote.leader_id.voted_for, promise);
    }

    /// Returns a node's latest vote or ack.
    pub(crate) fn of(&self, node: u64) -> Option<PersistedAck> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).of.get(&node).copied()
    }

    /// Returns each node's latest vote or ack, in the stored form.
    pub(crate) fn all(&self) -> Vec<proto::Promise> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.of.iter().map(|(node, promise)| promise_to_stored(*node, promise)).collect()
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
pub(crate) fn promise_to_stored(node_id: u64, promise: &PersistedAck) -> proto::Promise {
    proto::Promise {
        node_id,
        term: promise.term,
        acknowledged: promise.acknowledged.as_ref().map(log_id_to_stored),
    }
}

/// Checks one follower's responses against its earlier acks.
pub(super) struct Follower {
    node_id: u64,
    /// The term of the last append that was sent.
    term: AtomicU64,
    promises: PeerAcks,
    notice: LogRateLimiter,
}

impl Follower {
    pub(super) fn new(node_id: u64, promises: PeerAcks) -> Self {
        Self { node_id, term: AtomicU64::new(0), promises, notice: LogRateLimiter::default() }
    }

    /// Records the term in which an append is sent.
    pub(super) fn sends(&self, term: u64) {
        self.term.store(term, Ordering::Relaxed);
    }

    /// Records that the node granted its vote in a term.
    pub(super) fn votes(&self, term: u64) {
        self.promises.note(self.node_id, PersistedAck { term, acknowledged: None });
    }

    /// Records the entries that a response acknowledges, and checks a conflict against earlier acks.
    ///
    /// # Errors
    /// The follower is missing entries that it acknowledged as durable in this term. openraft must not see
    /// such a response, or it would shut this node down.
    pub(super) fn check(&self, answer: &StreamAppendResult<TypeConfig>) -> Result<(), Status> {
        let term = self.term.load(Ordering::Relaxed);
        match answer {
            Ok(acknowledged) => {
                let promise = PersistedAck { term, acknowledged: *acknowledged };
                self.promises.note(self.node_id, promise);
                Ok(())
            }
            Err(StreamAppendError::Conflict(lacks)) => {
                let known = self.promises.of(self.node_id).filter(|promise| promise.term == term);
                let had = known.and_then(|promise| promise.acknowledged);
                match had {
                    Some(had) if had.index >= lacks.index => {
                        Err(self.set_back(had.index, lacks.index))
                    }
                    _ => Ok(()),
                }
            }
            Err(StreamAppendError::HigherVote(_)) => Ok(()),
        }
    }

    fn set_back(&self, had: u64, lacks: u64) -> Status {
        if self.notice.due() {
            tracing::error!(
                node = format!("{:016x}", self.node_id),
                acknowledged = had,
                lacks,
                "a node is missing log entries that it acknowledged as durable: its disk was rolled back. It receives no \
                 more entries and doesn't count toward a quorum; remove it from the cluster, empty its data directory, \
                 and rejoin it"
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

    fn promise(term: u64, entry: Option<(u64, u64)>) -> PersistedAck {
        PersistedAck { term, acknowledged: entry.map(|(term, index)| log_id(term, index)) }
    }

    #[test]
    fn shorter_log_is_data_loss_only_in_the_term_of_the_ack() {
        let promised = promise(4, Some((3, 90)));
        for remembers in [(4, Some((3, 90))), (4, Some((4, 91))), (5, Some((3, 80))), (5, None)] {
            assert!(!promised.is_forgotten(&promise(remembers.0, remembers.1)), "{remembers:?}");
        }
        for forgets in [(4, Some((3, 89))), (4, None), (3, Some((3, 90)))] {
            assert!(promised.is_forgotten(&promise(forgets.0, forgets.1)), "{forgets:?}");
        }
    }

    #[test]
    fn latest_ack_is_kept_and_reported_once() {
        let promises = PeerAcks::default();
        assert_eq!(promises.take_new(), None);
        promises.note(7, promise(2, Some((2, 9))));
        promises.note(7, promise(2, Some((2, 5))));
        assert_eq!(promises.of(7), Some(promise(2, Some((2, 9)))));
        let taken = promises.take_new().unwrap();
        assert_eq!(promises.take_new(), None);
        let next = PeerAcks::default();
        next.load(taken);
        assert_eq!(next.of(7), promises.of(7));
        // A node that votes in a new term may have to truncate entries from the old one.
        promises.note(7, promise(3, None));
        assert_eq!(promises.of(7), Some(promise(3, None)));
    }

    #[test]
    fn response_from_a_follower_that_lost_acked_entries_is_withheld_from_raft() {
        let follower = Follower::new(7, PeerAcks::default());
        follower.sends(2);
        let lacks = |index| Err(StreamAppendError::Conflict(log_id(2, index)));
        assert!(follower.check(&lacks(5)).is_ok(), "a leader probes for the last matching entry");
        assert!(follower.check(&Ok(Some(log_id(2, 9)))).is_ok());
        assert!(follower.check(&lacks(10)).is_ok());
        let refused = follower.check(&lacks(9)).unwrap_err();
        assert!(refused.message().contains("rolled back"), "{refused}");
        follower.sends(3);
        assert!(follower.check(&lacks(9)).is_ok(), "a new leader may truncate uncommitted entries");
    }
}

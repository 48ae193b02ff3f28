//! Terms and votes never regress, even across a restart. The applied index, the commit index and a quorum's
//! grant of the vote never regress while the node is running.

use std::collections::BTreeMap;

use super::Invariant;
use crate::raft::Vote;
use crate::simulation::history::History;
use crate::simulation::observe::{ClusterObservation, NodeObservation};

#[derive(Default)]
pub(super) struct Monotonic {
    /// Each node's positions at the previous step, by node ID.
    before: BTreeMap<u64, Positions>,
}

#[derive(Clone, Copy, Debug)]
struct Positions {
    starts: u64,
    vote: Option<Vote>,
    committed: u64,
    applied: u64,
}

impl Positions {
    fn of(node: &NodeObservation) -> Self {
        Self {
            starts: node.starts,
            vote: node.vote,
            committed: node.committed.map_or(0, |id| id.index),
            applied: node.applied,
        }
    }
}

impl Invariant for Monotonic {
    fn name(&self) -> &'static str {
        "monotonic positions"
    }

    fn check(&mut self, seen: &ClusterObservation, _: &History) -> Result<(), String> {
        for node in seen.running() {
            let now = Positions::of(node);
            let Some(before) = self.before.insert(node.node_id, now) else { continue };
            let same_start = before.starts == now.starts;
            let order = |vote: Vote| (vote.leader_id.term, same_start && vote.committed);
            let vote_went_back = before.vote.map(order) > now.vote.map(order);
            // Within a term, only the winner's committed vote may replace a node's vote.
            let vote_changed = before.vote.zip(now.vote).is_some_and(|(before, now)| {
                before.leader_id.term == now.leader_id.term
                    && before.leader_id != now.leader_id
                    && !now.committed
            });
            if vote_went_back
                || vote_changed
                || (same_start
                    && (before.committed > now.committed || before.applied > now.applied))
            {
                return Err(format!(
                    "node {} regressed from {before:?} to {now:?}",
                    node.host_index
                ));
            }
        }
        Ok(())
    }
}

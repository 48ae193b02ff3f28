//! An entry that a leader reports as committed is on the disks of a quorum. In a joint membership, this
//! holds for both sets of voters.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ServerState;

use super::Invariant;
use crate::simulation::history::History;
use crate::simulation::observe::{ClusterObservation, NodeObservation};

#[derive(Default)]
pub(super) struct CommittedOnQuorum {
    /// By host index: the state of a node that was leader at the last observation.
    led: BTreeMap<usize, Led>,
    /// By host index: the voters at the last observation, which may have decided the commit.
    voters: BTreeMap<usize, Vec<BTreeSet<u64>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Led {
    term: u64,
    commit_index: u64,
}

impl Invariant for CommittedOnQuorum {
    fn name(&self) -> &'static str {
        "committed on quorum"
    }

    fn check(&mut self, seen: &ClusterObservation, _: &History) -> Result<(), String> {
        for node in seen.running() {
            let before = self.voters.insert(node.host_index, node.voters.clone());
            let is_leader = node.state == Some(ServerState::Leader);
            let Some(committed) = node.committed.filter(|_| is_leader) else {
                self.led.remove(&node.host_index);
                continue;
            };
            let now = Led { term: node.term, commit_index: committed.index };
            let led = self.led.insert(node.host_index, now);
            // Commits of earlier terms, and an unchanged commit index, were already checked.
            if committed.leader_id.term != node.term || led == Some(now) {
                continue;
            }
            let index = committed.index;
            let term = committed.leader_id.term;
            let on_disk: BTreeSet<u64> = seen
                .nodes
                .iter()
                .filter(|other| has_on_disk(other, index, term))
                .map(|other| other.node_id)
                .collect();
            let quorum = |voters: &Vec<BTreeSet<u64>>| {
                voters.iter().all(|set| 2 * set.intersection(&on_disk).count() > set.len())
            };
            if !quorum(&node.voters) && !before.as_ref().is_some_and(quorum) {
                return Err(format!(
                    "node {} leads in term {term} and reports entry {index} as committed, but it is \
                     only on the disks of {on_disk:x?}, out of voters {:x?}",
                    node.host_index, node.voters
                ));
            }
        }
        Ok(())
    }
}

/// A node that stopped since the last observation may have received the entry in the meantime, so this
/// checks its disk. A log that ends with an entry of the same term contains all earlier entries from that
/// term's leader.
fn has_on_disk(node: &NodeObservation, index: u64, term: u64) -> bool {
    let same_term = node.durable.is_some_and(|durable| durable.leader_id.term == term);
    node.is_durable(index) && (same_term || node.holds(index, term))
}

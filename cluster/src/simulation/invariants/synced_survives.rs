//! A node starts with every entry that its disk had synced before it crashed.

use std::collections::BTreeMap;

use super::Invariant;
use crate::raft::LogId;
use crate::simulation::history::History;
use crate::simulation::observe::ClusterObservation;

#[derive(Default)]
pub(super) struct SyncedSurvives {
    /// By node ID: the number of starts and the last durable entry, both as of the last observation. No
    /// entry is known to be durable in a log that was truncated since its last sync.
    before: BTreeMap<u64, (u64, Option<LogId>)>,
}

impl Invariant for SyncedSurvives {
    fn name(&self) -> &'static str {
        "synced entries survive"
    }

    fn check(&mut self, seen: &ClusterObservation, _: &History) -> Result<(), String> {
        for node in seen.running() {
            let held = node.durable.filter(|id| node.holds(id.index, id.leader_id.term));
            let before = self.before.insert(node.node_id, (node.starts, held));
            let Some((starts, Some(durable))) = before else { continue };
            let index = durable.index;
            let term = durable.leader_id.term;
            // A newer leader may have replaced the entry between the last observation and the crash. A
            // higher term at that index proves this, because a node that has just started has
            // received no entries yet.
            if starts != node.starts && !node.holds(index, term) && !node.replaced(index, term) {
                return Err(format!(
                    "node {} had synced {durable} before it crashed, and starts with a log that \
                     ends at {}",
                    node.host_index,
                    node.end()
                ));
            }
        }
        Ok(())
    }
}

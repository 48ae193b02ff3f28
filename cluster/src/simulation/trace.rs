//! The events of a run, which are compared between runs and printed when an invariant fails.

use std::hash::{DefaultHasher, Hasher};

use super::observe::{ClusterObservation, NodeObservation};

/// All recorded events, with their simulated times.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) lines: Vec<String>,
    hasher: DefaultHasher,
    nodes: Vec<String>,
}

impl Trace {
    pub(super) fn record(&mut self, at_ms: u64, what: &str) {
        let line = format!("{at_ms:>6} {what}");
        self.hasher.write(line.as_bytes());
        self.lines.push(line);
    }

    /// Adds a line for each node whose state has changed.
    pub(super) fn record_nodes(&mut self, at_ms: u64, seen: &ClusterObservation) {
        self.nodes.resize(seen.nodes.len(), String::new());
        for (host_index, node) in seen.nodes.iter().enumerate() {
            let line = describe(node);
            if self.nodes[host_index] != line {
                self.record(at_ms, &line);
                self.nodes[host_index] = line;
            }
        }
    }

    /// Returns a hash of all lines, by which two runs are compared.
    pub(super) fn hash(&self) -> u64 {
        self.hasher.finish()
    }
}

fn describe(node: &NodeObservation) -> String {
    let host_index = node.host_index;
    if !node.runs {
        return format!("node {host_index} is down");
    }
    let index = |id: Option<crate::raft::LogId>| id.map_or(0, |id| id.index);
    format!(
        "node {host_index} {:?} term {} leader {:x?} vote {:?} log {}..{} snapshot {} committed {} applied \
         {} cursor {} state {}",
        node.state.unwrap_or_default(),
        node.term,
        node.leader.unwrap_or_default(),
        node.vote.map(|vote| (vote.leader_id.term, vote.leader_id.voted_for, vote.committed)),
        index(node.purged),
        index(node.last),
        index(node.snapshot),
        index(node.committed),
        node.applied,
        node.cursor,
        node.state_hash.map(|hash| hash.to_string()).unwrap_or_default(),
    )
}

//! Two entries with the same index and term are equal, and so are all earlier entries. (Raft §5.3)

use std::collections::BTreeMap;

use super::Invariant;
use crate::simulation::history::History;
use crate::simulation::observe::{ClusterObservation, HostEntry};

#[derive(Default)]
pub(super) struct LogMatching {
    /// By index and term: what must be equal on all nodes.
    entries: BTreeMap<(u64, u64), Fingerprint>,
}

/// An entry's content and the previous entry's term. By induction that covers the whole prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    digest: u64,
    previous_term: Option<u64>,
}

impl Invariant for LogMatching {
    fn name(&self) -> &'static str {
        "log matching"
    }

    fn check(&mut self, seen: &ClusterObservation, _: &History) -> Result<(), String> {
        for HostEntry { host_index, index } in &seen.appeared {
            let node = &seen.nodes[*host_index];
            let Some(entry) = node.log.get(index) else { continue };
            let purged = node.purged.filter(|purged| purged.index + 1 == *index);
            let before = match index.checked_sub(1).and_then(|before| node.log.get(&before)) {
                Some(before) => Some(before.term),
                None => purged.map(|purged| purged.leader_id.term),
            };
            let found = Fingerprint { digest: entry.digest, previous_term: before };
            let known = *self.entries.entry((*index, entry.term)).or_insert(found);
            if known != found {
                return Err(format!(
                    "entry {index} of term {} differs on node {host_index}: {found:x?}, elsewhere \
                     {known:x?}",
                    entry.term
                ));
            }
        }
        Ok(())
    }
}

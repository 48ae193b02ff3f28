//! A committed entry never changes, on any node. (Raft §5.4)

use super::Invariant;
use crate::simulation::history::History;
use crate::simulation::observe::{ClusterObservation, HostEntry};

pub(super) struct CommittedImmutable;

impl Invariant for CommittedImmutable {
    fn name(&self) -> &'static str {
        "committed immutable"
    }

    fn check(&mut self, seen: &ClusterObservation, _: &History) -> Result<(), String> {
        let Some(HostEntry { host_index, index }) = seen.conflicts.first() else { return Ok(()) };
        let committed = &seen.committed[index];
        Err(format!(
            "entry {index} is committed on node {} as {:?} and on node {host_index} as {:?}",
            committed.seen_at,
            committed.logged,
            seen.nodes[*host_index].log.get(index)
        ))
    }
}

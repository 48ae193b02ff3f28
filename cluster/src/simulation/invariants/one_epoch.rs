//! Leader task commands are accepted only in the newest epoch, and a node starts an epoch only if its claim
//! is committed.

use std::collections::BTreeSet;

use super::Invariant;
use crate::handle::Leadership;
use crate::simulation::history::History;
use crate::simulation::observe::{ClusterObservation, EntryEffect};

#[derive(Default)]
pub(super) struct OneEpoch {
    /// Indexes of committed claims: the epochs.
    claims: BTreeSet<u64>,
    /// The index of the next committed entry to check.
    end: u64,
    /// Number of leader task commands in the history that were already checked.
    checked: usize,
}

impl Invariant for OneEpoch {
    fn name(&self) -> &'static str {
        "one epoch counts"
    }

    fn check(&mut self, seen: &ClusterObservation, history: &History) -> Result<(), String> {
        let known_end = seen.known_end;
        for (index, committed) in seen.committed.range(self.end..known_end) {
            if matches!(committed.effect, EntryEffect::Claim) {
                self.claims.insert(*index);
            }
        }
        self.end = known_end;
        for node in seen.running() {
            if let Leadership::Leader { epoch, .. } = node.leadership
                && !self.claims.contains(&epoch.0)
            {
                return Err(format!(
                    "node {} leads with epoch {}, which no node claimed",
                    node.host_index, epoch.0
                ));
            }
        }
        for work in &history.leader_work[self.checked..] {
            let newest = self.claims.range(..work.index).next_back();
            if work.accepted && newest != Some(&work.epoch.0) {
                return Err(format!(
                    "work of epoch {} by node {} was accepted at index {}, but the epoch is {newest:?}",
                    work.epoch.0, work.host_index, work.index
                ));
            }
        }
        self.checked = history.leader_work.len();
        Ok(())
    }
}

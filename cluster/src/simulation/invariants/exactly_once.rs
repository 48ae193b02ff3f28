//! A write that its client didn't retry is in the log at most once.

use std::collections::BTreeSet;

use super::Invariant;
use crate::simulation::history::{ClientRequest, History};
use crate::simulation::observe::{ClusterObservation, EntryEffect};

#[derive(Default)]
pub(super) struct ExactlyOnce {
    values: BTreeSet<String>,
    /// The values of writes that their clients may retry.
    retried: BTreeSet<String>,
    /// The number of the next operation to check.
    next: u64,
    /// The index of the next committed entry to check.
    end: u64,
}

impl Invariant for ExactlyOnce {
    fn name(&self) -> &'static str {
        "exactly once"
    }

    fn check(&mut self, seen: &ClusterObservation, history: &History) -> Result<(), String> {
        for (number, operation) in history.operations.range(self.next..) {
            if let ClientRequest::Write { value, retries: true, .. } = &operation.request {
                self.retried.insert(value.clone());
            }
            self.next = number + 1;
        }
        for (index, committed) in seen.committed.range(self.end..seen.known_end) {
            if let EntryEffect::Write { value, .. } = &committed.effect
                && !self.values.insert(value.clone())
                && !self.retried.contains(value)
            {
                return Err(format!("{value} was sent once, but is committed again at {index}"));
            }
        }
        self.end = seen.known_end;
        Ok(())
    }
}

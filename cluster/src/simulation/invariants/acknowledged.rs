//! An acknowledged write is committed at the index returned to its client, and after every index that any
//! client had seen before it was sent. A write reported as having had no effect is never committed.

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use crate::simulation::history::{ClientRequest, ClientResponse, History};
use crate::simulation::observe::{ClusterObservation, EntryEffect};

#[derive(Default)]
pub(super) struct Acknowledged {
    /// Values whose writes were reported as having had no effect.
    denied: BTreeSet<String>,
    /// The first index at which each value was committed.
    committed: BTreeMap<String, u64>,
    /// The index of the next committed entry to check.
    end: u64,
}

impl Invariant for Acknowledged {
    fn name(&self) -> &'static str {
        "acknowledged writes"
    }

    fn check(&mut self, seen: &ClusterObservation, history: &History) -> Result<(), String> {
        let known_end = seen.known_end;
        for (index, committed) in seen.committed.range(self.end..known_end) {
            if let EntryEffect::Write { value, .. } = &committed.effect {
                self.committed.entry(value.clone()).or_insert(*index);
                self.check_denied(value)?;
            }
        }
        self.end = known_end;
        for number in &history.completed {
            let operation = &history.operations[number];
            let ClientRequest::Write { register, value, .. } = &operation.request else { continue };
            match &operation.response {
                Some(ClientResponse::Written { index, .. }) => {
                    let effect = seen.committed.get(index).map(|committed| &committed.effect);
                    if !matches!(effect, Some(EntryEffect::Write { value: found, .. }) if found == value)
                    {
                        return Err(format!(
                            "{value} of register {register} was acknowledged at index {index}, \
                             where {effect:?} is committed"
                        ));
                    }
                    if *index <= operation.seen_index_before {
                        return Err(format!(
                            "{value} was acknowledged at index {index}, but a client had already seen \
                             index {} before the write was sent",
                            operation.seen_index_before
                        ));
                    }
                }
                Some(ClientResponse::NoEffect(_)) => {
                    self.denied.insert(value.clone());
                    self.check_denied(value)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Acknowledged {
    fn check_denied(&self, value: &str) -> Result<(), String> {
        match self.committed.get(value) {
            Some(index) if self.denied.contains(value) => Err(format!(
                "the write of {value} was reported as having no effect, but is committed at {index}"
            )),
            _ => Ok(()),
        }
    }
}

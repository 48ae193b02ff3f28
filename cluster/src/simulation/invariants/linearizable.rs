//! A read returns exactly the state at its index. The index of a linearizable read covers every response
//! returned before the read began.
//!
//! Every response carries its log index, so checking linearizability needs no search: operations are already
//! totally ordered, and that order only has to be checked against real time and the values read.

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use crate::simulation::history::{ClientRequest, ClientResponse, History};
use crate::simulation::names::register;
use crate::simulation::observe::{ClusterObservation, EntryEffect};

#[derive(Default)]
pub(super) struct Linearizable {
    /// By register: the values by the index that wrote them.
    registers: BTreeMap<String, BTreeMap<u64, String>>,
    /// Values already in `registers`. A retried write may be in the log twice, but takes effect once.
    values: BTreeSet<String>,
    /// The index of the next committed entry to add to `registers`.
    end: u64,
}

impl Invariant for Linearizable {
    fn name(&self) -> &'static str {
        "linearizable reads"
    }

    fn check(&mut self, seen: &ClusterObservation, history: &History) -> Result<(), String> {
        let known_end = seen.known_end;
        for (index, committed) in seen.committed.range(self.end..known_end) {
            match &committed.effect {
                EntryEffect::Create { register, value } => {
                    let writes = self.registers.entry(register.clone()).or_default();
                    if writes.is_empty() {
                        writes.insert(*index, value.clone());
                    }
                }
                EntryEffect::Write { register, value } if self.values.insert(value.clone()) => {
                    let writes = self.registers.entry(register.clone()).or_default();
                    writes.insert(*index, value.clone());
                }
                _ => {}
            }
        }
        self.end = known_end;
        for number in &history.completed {
            let operation = &history.operations[number];
            let Some(ClientResponse::Registers { applied, values }) = &operation.response else {
                continue;
            };
            let demanded = match operation.request {
                ClientRequest::ReadStale { min_index } => min_index,
                _ => operation.seen_index_before,
            };
            if *applied < demanded {
                return Err(format!(
                    "a read on node {} returned index {applied}, expected at least {demanded}",
                    operation.host_index
                ));
            }
            if *applied >= known_end {
                return Err(format!(
                    "a read on node {} returned index {applied}, which no node has committed",
                    operation.host_index
                ));
            }
            for (number, value) in values.iter().enumerate() {
                let name = register(number).to_string();
                let writes = self.registers.get(&name);
                let last = writes.and_then(|writes| writes.range(..=*applied).next_back());
                let expected = last.map(|(_, value)| value.as_str());
                if value.as_deref() != expected {
                    return Err(format!(
                        "a read on node {} at index {applied} returned {name} as {value:?}, expected \
                         {expected:?}",
                        operation.host_index
                    ));
                }
            }
        }
        Ok(())
    }
}

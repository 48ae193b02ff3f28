//! What a broker has acknowledged. The cursor has one copy, and the broker retains another.

use peat_gateway_state::command::RepairFrom;
use serde::{Deserialize, Serialize};

use crate::sinks::Delivery;

/// The state of delivery after a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The fingerprint of the lineage. Only within one can epochs and positions be compared.
    pub(super) lineage: String,
    /// The epoch of the leader that wrote it.
    pub(super) epoch: u64,
    /// The number of batches so far.
    pub(super) batches: u64,
    /// The highest sequence in the latest batch.
    position: u64,
    /// The number of the latest batch that had an event which doesn't follow the position before it: a dead letter, a
    /// backfill, a duplicate, or an event that others had overtaken.
    unordered_batch: u64,
}

impl Checkpoint {
    /// Returns `None` for anything that isn't a checkpoint.
    pub(super) fn decode(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }

    pub(super) fn encode(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers always serialize")
    }

    /// Returns the checkpoint with which a leader continues from this one.
    pub(super) fn claimed(self, lineage: &str, epoch: u64) -> Self {
        let position = if self.lineage == lineage { self.position } else { 0 };
        Self { lineage: lineage.to_owned(), epoch, position, ..self }
    }

    /// Returns the checkpoint that follows a batch.
    pub(super) fn advanced(self, batch: &[Delivery]) -> Self {
        let batches = self.batches.saturating_add(1);
        let is_ordered =
            batch.iter().all(|one| !one.is_dead_letter && one.sequence > self.position);
        Self {
            batches,
            position: batch.iter().map(|one| one.sequence).max().unwrap_or(self.position),
            unordered_batch: if is_ordered { self.unordered_batch } else { batches },
            ..self
        }
    }

    /// Returns where to resume so that all batches between an `earlier` checkpoint and this one are repeated, or `None` if
    /// no position does that.
    pub(super) fn resumption(&self, earlier: &Self) -> Option<RepairFrom> {
        let is_ordered = earlier.lineage == self.lineage && earlier.batches >= self.unordered_batch;
        is_ordered.then_some(RepairFrom::After(earlier.position))
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::{AppId, OrgId};
    use peat_gateway_state::record::Payload;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::test_event;

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        /// Mostly, each event follows the previous one.
        #[test]
        fn a_resumption_repeats_every_event_since_the_earlier_checkpoint(
            steps in prop::collection::vec(prop::collection::vec((-2..12_i64, prop::bool::weighted(0.05)), 1..4), 1..12),
        ) {
            let event = test_event(&OrgId::from_trusted("acme"), AppId::from_trusted("field"), Payload::Patches);
            let mut sequence = 100_u64;
            let mut next = |(step, is_dead_letter)| {
                sequence = sequence.saturating_add_signed(step);
                Delivery { sequence, is_dead_letter, ..event.clone() }
            };
            let batches: Vec<Vec<_>> = steps.into_iter().map(|batch| batch.into_iter().map(&mut next).collect()).collect();
            let after = |count: usize| batches[..count].iter().fold(Checkpoint::default(), |so_far, batch| so_far.advanced(batch));
            for kept in 0..batches.len() {
                let lost = batches[kept..].concat();
                match after(batches.len()).resumption(&after(kept)) {
                    Some(RepairFrom::After(position)) => {
                        prop_assert!(lost.iter().all(|one| one.sequence > position && !one.is_dead_letter))
                    }
                    _ => {
                        let all = batches.concat();
                        prop_assert!(!all.is_sorted_by(|a, b| a.sequence < b.sequence) || all.iter().any(|one| one.is_dead_letter))
                    }
                }
            }
        }
    }
}

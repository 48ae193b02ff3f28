//! What a sink's recorded repairs permit. Without a repair, they permit nothing.

use crate::history::{Delivery, Event, Payload, RepairSeen};

/// The repairs of one sink.
pub(super) struct Repairs<'h>(Vec<&'h RepairSeen>);

impl<'h> Repairs<'h> {
    pub(super) fn of(sink: &str, events: &'h [Event]) -> Self {
        let repair = |event: &'h Event| match &event.what {
            Payload::Repair(repair) if repair.sink == sink => Some(repair),
            _ => None,
        };
        Self(events.iter().filter_map(repair).collect())
    }

    /// Whether a repair moved the cursor back to before this event.
    pub(super) fn rewound(&self, sequence: u64) -> bool {
        self.0.iter().any(|repair| repair.after < sequence)
    }

    /// Whether a repair sent this event in place of its document's earlier events.
    pub(super) fn sent_as_snapshot(&self, delivery: &Delivery) -> bool {
        // The snapshot of a deleted document is a deletion without a `before`.
        let is_snapshot = delivery.images.as_ref().is_some_and(|images| {
            images.before.is_none() && matches!(images.op.as_str(), "snapshot" | "delete")
        });
        let sent = |repair: &&RepairSeen| repair.by_snapshot && repair.after < delivery.sequence;
        is_snapshot && self.0.iter().any(sent)
    }

    /// Whether repairs explain a cursor that moved back between two reads, each given as the log index and the
    /// acknowledged sequence. A repair explains only one such move.
    pub(super) fn take_rewind(&mut self, before: (u64, u64), now: (u64, u64)) -> bool {
        let in_between =
            |repair: &RepairSeen| repair.absent_at < now.0 && before.0 < repair.present_at;
        let passed = self.0.iter().any(|repair| in_between(repair) && before.1 <= repair.through);
        let rewind = self.0.iter().position(|repair| in_between(repair) && repair.after <= now.1);
        rewind.filter(|_| passed).map(|index| self.0.remove(index)).is_some()
    }
}

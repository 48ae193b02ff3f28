//! Checks that there is one leader per term and one node per epoch, and that a deposed leader is fenced.
//!
//! A deposed leader may still deliver events that are already in flight, and sinks can't reject them. But
//! a cursor must not advance because of such a delivery: the new leader must also deliver the event, unless
//! it had already been acknowledged.

use std::collections::{BTreeMap, HashMap};

use super::Finding;
use crate::history::{Delivery, Event, Payload, phase};

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("leaders", "leader observations and deliveries with an epoch");
    let mut terms: BTreeMap<u64, (&str, u64)> = BTreeMap::new();
    let mut epochs: BTreeMap<u64, (&str, u64)> = BTreeMap::new();
    let mut by_sink: BTreeMap<&str, Vec<(&Delivery, u64, u64)>> = BTreeMap::new();
    let mut drained = false;
    for event in events {
        match &event.what {
            Payload::Member(member) if member.role == "leader" => {
                finding.checked += 1;
                let (other, seen) =
                    *terms.entry(member.term).or_insert((&member.node, event.index));
                if other != member.node {
                    let message =
                        format!("{other} and {} both lead in term {}", member.node, member.term);
                    finding.violation(message, &[seen, event.index]);
                }
            }
            Payload::Delivery(delivery) => {
                let Some(epoch) = delivery.epoch else { continue };
                finding.checked += 1;
                by_sink.entry(&delivery.sink).or_default().push((delivery, epoch, event.index));
                if delivery.from.is_empty() {
                    continue;
                }
                let (other, seen) = *epochs.entry(epoch).or_insert((&delivery.from, event.index));
                if other != delivery.from {
                    let message =
                        format!("{other} and {} both deliver in epoch {epoch}", delivery.from);
                    finding.violation(message, &[seen, event.index]);
                }
            }
            Payload::Phase(name) if name == phase::DRAINED => drained = true,
            _ => {}
        }
    }
    let mut late = 0;
    for (sink, deliveries) in &by_sink {
        late += late_work(sink, deliveries, drained, &mut finding);
    }
    finding.notes.push(format!(
        "{} terms with a leader, {} epochs with deliveries, {late} deliveries by deposed leaders",
        terms.len(),
        epochs.len()
    ));
    finding.unknown_if_empty()
}

/// Returns the number of late deliveries. Each such event must also have been delivered earlier, or by the
/// new leader.
fn late_work(
    sink: &str,
    deliveries: &[(&Delivery, u64, u64)],
    drained: bool,
    finding: &mut Finding,
) -> usize {
    // A sink that is read back at the end of the run is in epoch order, so it has no late deliveries.
    let live = |delivery: &&(&Delivery, u64, u64)| delivery.0.live && delivery.0.acknowledged;
    let mut newest = 0;
    let mut counted: HashMap<&str, bool> = HashMap::new();
    let mut late = Vec::new();
    for (delivery, epoch, event) in deliveries.iter().filter(live) {
        if *epoch >= newest {
            newest = *epoch;
            counted.insert(&delivery.event, true);
        } else {
            counted.entry(&delivery.event).or_insert(false);
            late.push((delivery, event));
        }
    }
    for (delivery, event) in late.iter().filter(|_| drained) {
        if counted.get(delivery.event.as_str()) == Some(&false) {
            let message = format!(
                "{sink}: only a deposed leader delivered event {}, but it counted as delivered",
                delivery.event
            );
            finding.violation(message, &[**event]);
        }
    }
    late.len()
}

//! Checkers that only compare observations.

use std::collections::HashMap;

use super::Finding;
use crate::history::{Event, Payload};

/// Checks that no secret was found. A scan that also missed the control text proves nothing.
pub(super) fn secrets(events: &[Event]) -> Finding {
    let mut finding = Finding::new("secrets", "bytes searched");
    for event in events {
        let Payload::Canary(scan) = &event.what else { continue };
        finding.checked += scan.bytes;
        for secret in &scan.found {
            finding.violation(
                format!("{secret} appears in plaintext in the {}", scan.place),
                &[event.index],
            );
        }
        if !scan.control {
            finding.unknown(format!(
                "the scan did not find the plaintext control string in the {}",
                scan.place
            ));
        }
    }
    finding.unknown_if_empty()
}

/// Checks that nodes at the same applied index have the same state.
pub(super) fn state(events: &[Event]) -> Finding {
    let mut finding = Finding::new("state", "state hashes");
    let mut states: HashMap<u64, (&str, &str, u64)> = HashMap::new();
    let mut compared = 0_u64;
    for event in events {
        let Payload::Member(member) = &event.what else { continue };
        let Some(state) = &member.state else { continue };
        finding.checked += 1;
        let (other, node, seen) =
            *states.entry(member.applied).or_insert((state, &member.node, event.index));
        compared += u64::from(node != member.node);
        if other != state {
            let message = format!(
                "{node} and {} have different states at index {}",
                member.node, member.applied
            );
            finding.violation(message, &[seen, event.index]);
        }
    }
    if finding.checked > 0 && compared == 0 {
        finding.unknown("no two nodes were ever seen at the same index");
    }
    finding.unknown_if_empty()
}

/// Checks that no process panicked, exited without a fault that explains it, or started with a corrupt log.
pub(super) fn processes(events: &[Event]) -> Finding {
    let mut finding = Finding::new("processes", "process exits");
    for event in events {
        let Payload::Process(process) = &event.what else { continue };
        finding.checked += 1;
        if !process.excused {
            let message = format!("{} {}: {}", process.node, process.event, process.detail);
            finding.violation(message, &[event.index]);
        }
    }
    // Unlike other checkers, this one passes without any event to check.
    finding
}

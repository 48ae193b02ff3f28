//! Checks that the cluster makes progress after all faults are healed. A dead cluster is trivially safe.

use super::Finding;
use crate::history::{Event, Kind, Payload, phase};

/// Minimum number of changes that must be acknowledged after healing.
const PROGRESS_MIN: u64 = 10;

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("liveness", "changes acknowledged after healing");
    let mut healed = false;
    let mut drained = false;
    for event in events {
        match &event.what {
            Payload::Phase(name) => match name.as_str() {
                phase::HEALED => healed = true,
                phase::DRAINED => drained = true,
                name => {
                    if let Some(reason) = name.strip_prefix(phase::STUCK) {
                        let message = format!("the cluster did not recover in time{reason}");
                        finding.violation(message, &[event.index]);
                    } else if let Some(reason) = name.strip_prefix(phase::ABORTED) {
                        finding.unknown(format!("the run was aborted{reason}"));
                    }
                }
            },
            Payload::Create(_) | Payload::Write(_) | Payload::Cas(_) | Payload::Delete(_)
                if healed && event.kind == Kind::Ok =>
            {
                finding.checked += 1;
            }
            _ => {}
        }
    }
    if !healed || !drained {
        finding.unknown("the run ended before all faults were healed and the sinks were drained");
    } else if finding.checked < PROGRESS_MIN {
        let message = format!("only {} changes were acknowledged after healing", finding.checked);
        finding.violation(message, &[]);
    }
    finding
}

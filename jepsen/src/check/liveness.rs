//! Checks that the cluster makes progress during lasting faults, and after all faults are healed. A dead cluster is
//! trivially safe.

use super::Finding;
use crate::history::{Event, Extension, Kind, Payload, phase};

/// Minimum number of changes that must be acknowledged after healing.
const PROGRESS_MIN: u64 = 10;
/// Maximum time without writes on a node that is in the connected majority, or is ready.
const WRITE_GAP_MS_MAX: u64 = 5_000;
/// Maximum time without deliveries. A new leader must also connect to the devices.
const DELIVERY_GAP_MS_MAX: u64 = 15_000;
/// Maximum time without deliveries if the leader must first find out that a follower reaches more than it does.
const TRANSFER_GAP_MS_MAX: u64 = 60_000;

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
            Payload::Extension(Extension::Availability {
                fault,
                write_gap_ms,
                ready_gap_ms,
                delivery_gap_ms,
                needs_transfer,
            }) => {
                let delivery_gap_ms_max =
                    if *needs_transfer { TRANSFER_GAP_MS_MAX } else { DELIVERY_GAP_MS_MAX };
                for (what, gap_ms, limit_ms) in [
                    ("a node of the majority served no write", write_gap_ms, WRITE_GAP_MS_MAX),
                    ("a ready node served no write", ready_gap_ms, WRITE_GAP_MS_MAX),
                    ("no change was delivered", delivery_gap_ms, delivery_gap_ms_max),
                ] {
                    if *gap_ms > limit_ms {
                        let message = format!("{what} for {gap_ms} ms during {fault}");
                        finding.violation(message, &[event.index]);
                    }
                }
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

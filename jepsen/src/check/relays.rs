//! Checks the documents of one writer that also travel through relays and couriers, and that have a version field.
//!
//! The sink gets only versions that were written, never an older one after a newer one, and no mark of a divergence.
//! A document expires only after its lifetime. After a deletion, only a later version brings it back.

use super::Finding;
use crate::history::{Event, Extension, Payload, RelayedSeen};

/// Returns `None` for a run without this workload.
pub(super) fn check(events: &[Event]) -> Option<Finding> {
    let mut finding = None;
    // With a wrong clock, the gateway can tell neither a document's age nor whether a tombstone is late.
    let trusts_clocks = !events
        .iter()
        .any(|event| matches!(&event.what, Payload::Fault(fault) if fault.class == "clock"));
    for event in events {
        let Payload::Extension(Extension::Relayed(seen)) = &event.what else { continue };
        let finding = finding.get_or_insert_with(|| Finding::new("relays", "events"));
        finding.checked += seen.shown.len() as u64;
        if let Some(problem) = problem(seen, trusts_clocks) {
            finding.violation(format!("{}: {problem}", seen.document), &[event.index]);
        }
    }
    finding.map(Finding::unknown_if_empty)
}

fn problem(seen: &RelayedSeen, trusts_clocks: bool) -> Option<String> {
    let mut newest = 0;
    let mut updated_at = 0;
    let mut expired = None;
    let mut deleted_at = None;
    for shown in &seen.shown {
        match shown.version {
            _ if shown.is_diverged => {
                return Some("was marked as diverged, but has one writer".to_owned());
            }
            None if shown.is_expiry && !seen.expires => {
                return Some("expired without a policy".to_owned());
            }
            None if shown.is_expiry
                && trusts_clocks
                && shown.at < updated_at + seen.lifetime_ms =>
            {
                return Some(format!(
                    "expired {} ms after version {newest}",
                    shown.at.saturating_sub(updated_at)
                ));
            }
            None if shown.is_expiry => expired = Some(newest),
            None if !trusts_clocks => {}
            None => match seen.deleted.iter().find(|at| **at >= newest) {
                None if !seen.deleted.is_empty() => {
                    return Some(format!("version {newest} was deleted by an older tombstone"));
                }
                at => deleted_at = Some(at.map_or(newest, |at| *at)),
            },
            Some(version) if !seen.written.contains(&version) => {
                return Some(format!("nobody wrote version {version}"));
            }
            Some(version) if version < newest => {
                return Some(format!("went back from version {newest} to {version}"));
            }
            Some(version) if Some(version) == expired => {
                return Some(format!("version {version} returned after it expired"));
            }
            Some(version) if Some(version) <= deleted_at => {
                return Some(format!("version {version} returned after it was deleted"));
            }
            Some(version) => {
                newest = version;
                updated_at = shown.at;
            }
        }
    }
    (!seen.is_final()).then(|| "the sink lacks its final state".to_owned())
}

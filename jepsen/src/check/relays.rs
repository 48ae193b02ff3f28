//! Checks the documents of one writer that also travel through relays and couriers, and that have a version field.
//!
//! The sink gets only versions that were written, never an older one after a newer one, and no mark of a divergence.
//! After an expiry, only a newer version brings the document back.

use super::Finding;
use crate::history::{Event, Extension, Payload, RelayedSeen};

/// Returns `None` for a run without this workload.
pub(super) fn check(events: &[Event]) -> Option<Finding> {
    let mut finding = None;
    for event in events {
        let Payload::Extension(Extension::Relayed(seen)) = &event.what else { continue };
        let finding = finding.get_or_insert_with(|| Finding::new("relays", "events"));
        finding.checked += seen.shown.len() as u64;
        if let Some(problem) = problem(seen) {
            finding.violation(format!("{}: {problem}", seen.document), &[event.index]);
        }
    }
    finding.map(Finding::unknown_if_empty)
}

fn problem(seen: &RelayedSeen) -> Option<String> {
    let (mut newest, mut expired) = (0, None);
    for shown in &seen.shown {
        match shown.version {
            _ if shown.is_diverged => {
                return Some("was marked as diverged, but has one writer".to_owned());
            }
            None if shown.is_expiry && !seen.expires => {
                return Some("expired without a policy".to_owned());
            }
            None => expired = expired.max(shown.is_expiry.then_some(newest)),
            Some(version) if !seen.written.contains(&version) => {
                return Some(format!("nobody wrote version {version}"));
            }
            Some(version) if version < newest => {
                return Some(format!("went back from version {newest} to {version}"));
            }
            Some(version) if Some(version) == expired => {
                return Some(format!("version {version} returned after it expired"));
            }
            Some(version) => newest = version,
        }
    }
    (!seen.is_final()).then(|| "the sink lacks its final state".to_owned())
}

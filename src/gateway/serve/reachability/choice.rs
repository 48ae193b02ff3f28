//! Finds out from the cluster's audit log whether an operator has chosen the current leader.
//!
//! The log has every requested transfer with its actor, and every new leader's claim of an epoch. Because it is replicated,
//! the result survives any restart.

use peat_gateway_state::record::{AuditAction, AuditEntry};
use peat_gateway_state::{ReadError, Reader, query};

/// Maximum number of entries that are read. A transfer that lies further back no longer counts.
const ENTRIES_MAX: usize = 100_000;
/// Maximum time from a transfer to its new leader's claim, in ms. After an older request, the leader was elected.
const TRANSFER_MS_MAX: u64 = 60_000;
/// The target of a transfer that names no node.
const ANY_NODE: &str = "closest node";

/// Returns whether the latest leader took over through an operator's transfer, and no other node has led since. Blocks.
pub(super) fn is_leader_chosen(view: &dyn Reader) -> Result<bool, ReadError> {
    let mut scan = Scan::default();
    let mut count = 0;
    query::scan_audit(view, None, 1..u64::MAX, true, &mut |entry| {
        count += 1;
        scan.visit(entry) && count < ENTRIES_MAX
    })?;
    Ok(scan.is_chosen)
}

/// Reads the log from the newest entry to the oldest.
#[derive(Default)]
struct Scan {
    /// The current leader's earliest claim so far. It claims a new epoch each time that it is reelected.
    claim: Option<AuditEntry>,
    is_chosen: bool,
}

impl Scan {
    /// Returns whether older entries matter.
    fn visit(&mut self, entry: AuditEntry) -> bool {
        match (entry.action, &self.claim) {
            (AuditAction::ClaimEpoch, Some(claim)) if claim.target != entry.target => false,
            (AuditAction::ClaimEpoch, _) => {
                self.claim = Some(entry);
                true
            }
            (AuditAction::TransferLeadership, Some(claim)) => {
                let names_leader = entry.target == claim.target || entry.target == ANY_NODE;
                let is_recent = claim.time.saturating_sub(entry.time) <= TRANSFER_MS_MAX;
                let is_automatic =
                    entry.actor.principal.starts_with("node:") && entry.actor.source.is_empty();
                self.is_chosen = names_leader && is_recent && !is_automatic;
                !self.is_chosen
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::Actor;
    use peat_gateway_state::ids::Hash32;

    use super::*;

    fn entry(seconds: u64, principal: &str, action: AuditAction, target: &str) -> AuditEntry {
        let actor = Actor {
            principal: principal.to_owned(),
            source: String::new(),
            request_id: String::new(),
            method: None,
        };
        AuditEntry {
            number: seconds,
            time: seconds * 1_000,
            index: seconds,
            actor,
            action,
            target: target.to_owned(),
            result: String::new(),
            count: 1,
            previous: Hash32([0; 32]),
            hash: Hash32([0; 32]),
            details: None,
        }
    }

    fn claim(seconds: u64, node: &str) -> AuditEntry {
        entry(seconds, "node:any", AuditAction::ClaimEpoch, node)
    }

    fn transfer(seconds: u64, principal: &str, to: &str) -> AuditEntry {
        entry(seconds, principal, AuditAction::TransferLeadership, to)
    }

    /// Scans a log in which `node/a` led first.
    fn is_chosen(entries: &[AuditEntry]) -> bool {
        let mut scan = Scan::default();
        for entry in entries.iter().rev().cloned().chain([claim(0, "node/a")]) {
            if !scan.visit(entry) {
                break;
            }
        }
        scan.is_chosen
    }

    #[test]
    fn an_operators_transfer_lasts_through_reelections_and_failed_transfers() {
        for to in ["node/b", ANY_NODE] {
            let mut log = vec![transfer(1, "admin", to), claim(2, "node/b")];
            assert!(is_chosen(&log));
            log.push(transfer(500, "admin", "node/c"));
            assert!(is_chosen(&log));
            log.push(claim(501, "node/b"));
            assert!(is_chosen(&log));
            log.push(claim(900, "node/c"));
            assert!(!is_chosen(&log));
            log.push(claim(901, "node/b"));
            assert!(!is_chosen(&log));
        }
    }

    #[test]
    fn elections_and_automatic_transfers_choose_nobody() {
        assert!(!is_chosen(&[]));
        assert!(!is_chosen(&[transfer(1, "admin", ANY_NODE)]));
        assert!(!is_chosen(&[transfer(1, "node:a", "node/b"), claim(2, "node/b")]));
        assert!(!is_chosen(&[transfer(1, "admin", "node/c"), claim(2, "node/b")]));
        assert!(!is_chosen(&[transfer(1, "admin", "node/b"), claim(900, "node/b")]));
    }
}

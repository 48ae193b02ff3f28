//! Checks the audit log: recomputes the hash chains from API responses, and expects one entry per mutation.

use std::collections::{BTreeMap, HashMap};

use sha2::{Digest, Sha256};

use super::Finding;
use super::cbor::Array;
use crate::history::{AuditEntry, AuditPage, Event, Operation, Outcome, Payload};

/// The number that represents each action in an entry's hash.
const ACTIONS: [(&str, u64); 34] = [
    ("initialize_cluster", 0),
    ("claim_epoch", 1),
    ("create_organization", 2),
    ("update_organization", 3),
    ("delete_organization", 4),
    ("create_formation", 5),
    ("update_formation", 6),
    ("delete_formation", 7),
    ("create_sink", 8),
    ("update_sink", 9),
    ("delete_sink", 10),
    ("update_settings", 11),
    ("refused", 12),
    ("raise_version", 13),
    ("issue_certificate", 14),
    ("renew_certificate", 15),
    ("revoke_certificate", 16),
    ("eject_node", 17),
    ("create_token", 18),
    ("revoke_token", 19),
    ("restore_cluster", 20),
    ("delete_token", 21),
    ("request_enrollment", 22),
    ("deny_enrollment", 23),
    ("add_member", 24),
    ("promote_member", 25),
    ("remove_member", 26),
    ("update_member", 27),
    ("finish_membership", 28),
    ("transfer_leadership", 29),
    ("report_keys", 30),
    ("begin_rewrap", 31),
    ("finish_rewrap", 32),
    ("export_credentials", 33),
];

pub(super) fn check(events: &[Event], operations: &[Operation<'_>]) -> Finding {
    let mut finding = Finding::new("audit", "entries");
    let mut chains: BTreeMap<&str, (&AuditPage, u64)> = BTreeMap::new();
    for event in events {
        let Payload::Audit(page) = &event.what else { continue };
        finding.checked += page.entries.len() as u64;
        if let Some((other, seen)) = chains.get(page.chain.as_str()) {
            same(other, page, &[*seen, event.index], &mut finding);
            if other.entries.len() >= page.entries.len() {
                continue;
            }
        }
        chain(page, event.index, &mut finding);
        chains.insert(&page.chain, (page, event.index));
    }
    let mut by_request: HashMap<&str, Vec<&AuditEntry>> = HashMap::new();
    for entry in chains.values().flat_map(|(page, _)| &page.entries) {
        by_request.entry(&entry.actor.request_id).or_default().push(entry);
    }
    if !chains.is_empty() {
        mutations(operations, &by_request, &chains, &mut finding);
    }
    finding.unknown_if_empty()
}

/// Checks that two nodes have the same audit entries.
fn same(left: &AuditPage, right: &AuditPage, events: &[u64], finding: &mut Finding) {
    // Older builds don't return the action number.
    let shown_by_all = |entry: &AuditEntry| AuditEntry { action_number: None, ..entry.clone() };
    let differs = left
        .entries
        .iter()
        .zip(&right.entries)
        .find(|(left, right)| shown_by_all(left) != shown_by_all(right));
    if let Some((entry, _)) = differs {
        let message = format!(
            "{} and {} differ in entry {} of chain {:?}",
            left.node, right.node, entry.number, left.chain
        );
        finding.violation(message, events);
    }
}

/// Checks that entry numbers have no gaps, that each entry references the previous entry's hash, and that
/// each hash matches the entry's content.
fn chain(page: &AuditPage, event: u64, finding: &mut Finding) {
    let mut previous = hex::encode([0; 32]);
    for (entry, number) in page.entries.iter().zip(1..) {
        let fault = if entry.number != number {
            Some("is missing")
        } else if entry.previous != previous {
            Some("doesn't reference the previous entry's hash")
        } else {
            match hash(entry) {
                Some(hash) if hash == entry.hash => None,
                Some(_) => Some("has a hash that doesn't match its content"),
                None => {
                    let unknown = format!("this build doesn't know the action {:?}", entry.action);
                    if !finding.notes.contains(&unknown) {
                        finding.unknown(unknown);
                    }
                    None
                }
            }
        };
        if let Some(fault) = fault {
            let message = format!("entry {number} of chain {:?} {fault}", page.chain);
            return finding.violation(message, &[event]);
        }
        previous.clone_from(&entry.hash);
    }
}

/// SHA-256 of the previous hash and the CBOR of all other fields; `None` for an unknown action.
fn hash(entry: &AuditEntry) -> Option<String> {
    let known = ACTIONS.iter().find(|(name, _)| *name == entry.action);
    let action = known.map(|(_, number)| *number).or(entry.action_number)?;
    let texts = |texts: Vec<&String>| {
        texts.iter().fold(Array::of(texts.len() as u64), |array, text| array.text(text))
    };
    let who = &entry.actor;
    let actor = texts(
        [&who.principal, &who.source, &who.request_id].into_iter().chain(&who.method).collect(),
    );
    let mut covered = Array::of(8 + u64::from(!entry.details.is_empty()))
        .number(entry.number)
        .number(entry.timestamp_ms)
        .number(entry.index)
        .array(actor)
        .number(action)
        .text(&entry.target)
        .text(&entry.result)
        .number(entry.count.into());
    if !entry.details.is_empty() {
        let details = entry.details.iter().map(|detail| {
            texts(["name", "value", "before"].iter().filter_map(|part| detail.get(*part)).collect())
        });
        covered = covered.array(details.fold(Array::of(entry.details.len() as u64), Array::array));
    }
    let mut hasher = Sha256::new();
    hasher.update(hex::decode(&entry.previous).ok()?);
    hasher.update(covered.bytes());
    Some(hex::encode(hasher.finalize()))
}

/// Checks that each acknowledged mutation has exactly one entry, at the index that its response
/// reported.
fn mutations(
    operations: &[Operation<'_>],
    entries: &HashMap<&str, Vec<&AuditEntry>>,
    chains: &BTreeMap<&str, (&AuditPage, u64)>,
    finding: &mut Finding,
) {
    for operation in operations {
        let (subject, request, log) = match &operation.last().what {
            Payload::Create(c) | Payload::Write(c) | Payload::Cas(c) | Payload::Delete(c) => {
                (&c.key, &c.request, c.log)
            }
            Payload::Entity(seen) if seen.step != "look" => (&seen.tenant, &seen.request, seen.log),
            _ => continue,
        };
        // The organization's chain was never read, so there is nothing to check against.
        if !chains.contains_key(subject.as_str()) {
            continue;
        }
        let found = entries.get(request.as_str()).map_or(&[][..], Vec::as_slice);
        let done: Vec<_> = found.iter().filter(|entry| entry.result == "done").collect();
        let fault = match (operation.outcome(), done.as_slice()) {
            (Outcome::Done, []) => "was acknowledged but has no audit entry".to_owned(),
            (Outcome::Refused, [_, ..]) => "was rejected but is audited as done".to_owned(),
            (_, [_, _, ..]) => format!("was applied {} times", done.len()),
            (Outcome::Done, [entry]) if log.is_some_and(|log| log != entry.index) => {
                format!("was applied at {log:?}, but its audit entry has index {}", entry.index)
            }
            _ => continue,
        };
        finding.violation(
            format!("request {request} on {subject} {fault}"),
            &[operation.last().index],
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::AuditEntry;

    #[test]
    fn hashes_match_the_published_test_vectors() {
        for line in include_str!("../../../tests/fixtures/audit/chain.jsonl").lines() {
            let entry: AuditEntry = serde_json::from_str(line).unwrap();
            assert_eq!(hash(&entry), Some(entry.hash));
        }
    }

    #[test]
    fn entry_with_unknown_action_has_no_hash() {
        let entry = AuditEntry { action: "dance".to_owned(), ..AuditEntry::default() };
        assert_eq!(hash(&entry), None);
    }
}

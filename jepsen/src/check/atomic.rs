//! Checks that a tenant and all of its records are deleted atomically.
//!
//! Tenant names are never reused, so a deleted record never reappears. The deletion is a single command:
//! no reader may see the tenant without its sinks or formations, or a sink or formation without the
//! tenant.

use std::collections::BTreeMap;

use super::Finding;
use crate::history::{EntitySeen, Operation, Outcome, Payload};

/// Observations of one tenant.
#[derive(Default)]
struct Tenant<'h> {
    /// The log index at which each entity was created.
    created: BTreeMap<&'h str, u64>,
    /// Reads that found the record.
    present: Vec<EntityRead<'h>>,
    /// Reads that missed a record created before the read began.
    missing: Vec<EntityRead<'h>>,
    deleted: Option<Deletion>,
}

#[derive(Clone, Copy)]
struct Deletion {
    log_index: u64,
    event: u64,
}

#[derive(Clone, Copy)]
struct EntityRead<'h> {
    entity: &'h str,
    began: u64,
    ended: u64,
    log: Option<u64>,
    event: u64,
}

pub(super) fn check(operations: &[Operation<'_>]) -> Finding {
    let mut finding = Finding::new("atomic", "operations on tenants and their records");
    let mut tenants: BTreeMap<&str, Tenant<'_>> = BTreeMap::new();
    let mut created_by: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for operation in operations {
        let Payload::Entity(seen) = &operation.last().what else { continue };
        if operation.outcome() != Outcome::Done {
            continue;
        }
        finding.checked += 1;
        let tenant = tenants.entry(&seen.tenant).or_default();
        let read = read(operation, seen);
        match (seen.step.as_str(), seen.present) {
            ("make", _) => {
                tenant.created.insert(&seen.entity, seen.log.unwrap_or_default());
                created_by.insert((&seen.tenant, &seen.entity), operation.ended());
            }
            ("delete", _) => {
                tenant.deleted = seen.log.map(|log_index| Deletion { log_index, event: read.event })
            }
            (_, Some(true)) => tenant.present.push(read),
            (_, Some(false)) => {
                let created = created_by.get(&(seen.tenant.as_str(), seen.entity.as_str()));
                if created.is_some_and(|created| *created < read.began) {
                    tenant.missing.push(read);
                }
            }
            _ => {}
        }
    }
    for (name, tenant) in &tenants {
        judge(name, tenant, &mut finding);
    }
    finding.unknown_if_empty()
}

fn read<'h>(operation: &Operation<'h>, seen: &'h EntitySeen) -> EntityRead<'h> {
    EntityRead {
        entity: &seen.entity,
        began: operation.began(),
        ended: operation.ended(),
        log: seen.log,
        event: operation.last().index,
    }
}

fn judge(name: &str, tenant: &Tenant<'_>, finding: &mut Finding) {
    let called = |entity: &str| match entity {
        "" => format!("tenant {name}"),
        entity => format!("{entity} of tenant {name}"),
    };
    let first_missing = tenant.missing.iter().min_by_key(|read| read.ended);
    for present in &tenant.present {
        if let Some(Deletion { log_index: deleted, event }) = tenant.deleted
            && let Some(log) = present.log
            && log >= deleted
        {
            let message = format!(
                "{} was present at index {log}, but the tenant was deleted at {deleted}",
                called(present.entity)
            );
            finding.violation(message, &[event, present.event]);
        }
        if let Some(missing) = first_missing.filter(|missing| missing.ended < present.began) {
            let message = format!(
                "{} was still present after {} was reported missing",
                called(present.entity),
                called(missing.entity)
            );
            finding.violation(message, &[missing.event, present.event]);
        }
        if let Some(created) = tenant.created.get(present.entity)
            && let Some(log) = present.log
            && log < *created
        {
            let message = format!(
                "{} was present at index {log}, before its creation at {created}",
                called(present.entity)
            );
            finding.violation(message, &[present.event]);
        }
    }
}

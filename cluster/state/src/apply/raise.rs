//! Raises the cluster's version, and migrates the rows that the new version stores differently.

use super::work::{ApplyContext, Decided, reject};
use super::{audit, documents, formation, settings, slots};
use crate::command::{Actor, RaiseVersion};
use crate::outcome::Outcome;
use crate::record::{AuditAction, ClusterSettings};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{
    ACCESS_FROM, COVERAGE_FROM, DELIVERY_FROM, ERASURE_RECORDS_FROM, POLICIES_FROM, RECOVERY_FROM,
    SINK_ROUTES_FROM, SLOTS_FROM,
};
use crate::{keys, query};

/// Raises the version; never lowers it.
pub(super) fn raise(work: &mut ApplyContext<'_>, actor: &Actor, command: &RaiseVersion) -> Decided {
    let Some(settings) = query::settings(&work.rows)? else {
        return reject(Message::NotInitialized);
    };
    if command.version <= settings.version {
        return Ok(Outcome::Done);
    }
    let passed = settings.version + 1..=command.version;
    if passed.contains(&ACCESS_FROM) {
        formation::keep_access_by_secret(&mut work.rows)?;
        work.effects.formations = true;
    }
    if passed.contains(&DELIVERY_FROM) {
        documents::number_all(work)?;
    }
    if passed.contains(&SLOTS_FROM) {
        slots::assign_all(&mut work.rows, command.version)?;
        work.effects.formations = true;
    }
    if passed.contains(&POLICIES_FROM) {
        documents::lifecycle::count_all(work)?;
    }
    if passed.contains(&COVERAGE_FROM) {
        work.rows.put_record(Space::Cluster, keys::bound_ids_from(), &(work.entry.now + 1))?;
    }
    if passed.contains(&RECOVERY_FROM) {
        super::access::trust_all_directories(work)?;
    }
    if passed.contains(&ERASURE_RECORDS_FROM) {
        super::erased::record_all(work)?;
    }
    if passed.contains(&SINK_ROUTES_FROM) {
        work.rows.put_record(Space::Cluster, keys::proxied_sinks_from(), &(work.entry.now + 1))?;
    }
    settings::write(work, &ClusterSettings { version: command.version, ..settings })?;
    let target = format!("version/{}", command.version);
    audit::record_done(&mut work.rows, &work.entry, actor, AuditAction::RaiseVersion, &target)?;
    Ok(Outcome::Done)
}

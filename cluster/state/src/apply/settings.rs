//! Applies the commands that write the cluster's settings.

use super::work::{ApplyContext, Decided, reject};
use super::{audit, recovery};
use crate::command::{Actor, IDEMPOTENCY_RETENTION_MS, InitializeCluster, UpdateSettings};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{AuditAction, ClusterKey, ClusterSettings};
use crate::rejection::Message;
use crate::space::Space;

/// Writes the initial settings. Repeating it is a no-op.
pub(super) fn initialize(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: &InitializeCluster,
) -> Decided {
    if query::is_initialized(&work.rows)? {
        return Ok(Outcome::Done);
    }
    write(work, &command.settings)?;
    let action = AuditAction::InitializeCluster;
    audit::record_done(&mut work.rows, &work.entry, actor, action, "cluster")?;
    Ok(Outcome::Done)
}

/// Validates and stores the settings that the command specifies; the others are unchanged.
pub(super) fn update(work: &mut ApplyContext<'_>, command: &UpdateSettings) -> Decided {
    let Some(mut settings) = query::settings(&work.rows)? else {
        return reject(Message::NotInitialized);
    };
    if let Some(retention_ms) = command.idempotency_retention_ms {
        if !IDEMPOTENCY_RETENTION_MS.contains(&retention_ms) {
            return reject(Message::RetentionOutOfRange { retention_ms });
        }
        settings.idempotency_retention_ms = retention_ms;
    }
    if let Some(retention_ms) = command.journal_retention_ms {
        settings.journal_retention_ms = retention_ms;
    }
    if command.upgrade.is_some() {
        settings.upgrade = command.upgrade;
    }
    if command.releases_restored == Some(true) {
        recovery::release(work)?;
    }
    write(work, &settings)?;
    Ok(Outcome::Done)
}

/// Writes the settings and notifies the workers that watch them.
pub(super) fn write(work: &mut ApplyContext<'_>, settings: &ClusterSettings) -> Decided<()> {
    work.effects.configuration = true;
    work.effects.settings = true;
    Ok(work.rows.put_record(Space::Cluster, keys::cluster(ClusterKey::Settings), settings)?)
}

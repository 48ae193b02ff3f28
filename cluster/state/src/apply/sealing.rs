//! Encryption keys for secrets. This module never decrypts an envelope: the leader that rewrapped it has
//! already verified that the secret is unchanged.

use super::audit;
use super::settings;
use super::work::{ApplyContext, Decided, echo, found, reject, truncated};
use crate::command::{
    Actor, BeginRewrap, ExportCredentials, REWRAP_LATE_WRITES_MS, REWRAP_ROWS_PER_SECOND,
    ReportKeys, RewrapSecrets, RewrappedRow,
};
use crate::hash::sha256;
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{AuditAction, ClusterKey, ClusterSettings, KeyRewrap, NodeKeys, SealedSecret};
use crate::rejection::Message;
use crate::space::{SEALED, Space};

/// Maximum number of keys that a node can report. In practice it has only a few.
const KEYS_PER_NODE_MAX: usize = 16;

/// Records which keys a node can use.
pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportKeys) -> Decided {
    let ReportKeys { node, keys: names } = command;
    if names.len() > KEYS_PER_NODE_MAX {
        return reject(Message::TooManyKeys { max: KEYS_PER_NODE_MAX, count: names.len() });
    }
    let names = names.iter().map(|name| truncated(name).to_owned()).collect();
    let record = NodeKeys { node, keys: names, reported_at: work.entry.now };
    work.rows.put_record(Space::NodeKeys, keys::node_keys(node), &record)?;
    Ok(Outcome::Done)
}

/// Starts rewrapping all secrets under a key.
pub(super) fn begin(work: &mut ApplyContext<'_>, command: BeginRewrap) -> Decided {
    let BeginRewrap { key, key_check, rows_per_second, total } = command;
    if !REWRAP_ROWS_PER_SECOND.contains(&rows_per_second) {
        return reject(Message::RewrapRateOutOfRange { rate: rows_per_second });
    }
    let Some(settings) = query::settings(&work.rows)? else {
        return reject(Message::NotInitialized);
    };
    settings::write(work, &ClusterSettings { key_check, ..settings })?;
    let rewrap = KeyRewrap {
        index: work.entry.index,
        key: truncated(&key).to_owned(),
        began_at: work.entry.now,
        rows_per_second,
        total,
        pass: 1,
        pass_began_at: work.entry.now,
        ..KeyRewrap::default()
    };
    write(work, &rewrap)?;
    Ok(Outcome::Rewrap(rewrap))
}

/// Applies a credentials export, whose only effect is its audit entry.
pub(super) fn export(work: &mut ApplyContext<'_>, command: &ExportCredentials) -> Decided {
    let ExportCredentials { org_id, app_id } = command;
    found(query::formation(&work.rows, org_id, app_id)?, || Message::FormationNotFound {
        org: echo(org_id.as_str()),
        app: echo(app_id.as_str()),
    })?;
    Ok(Outcome::Done)
}

/// Replaces envelopes and advances the rewrap's position.
pub(super) fn rewrap(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: RewrapSecrets,
) -> Decided {
    let in_progress = query::key_rewrap(&work.rows)?
        .filter(|rewrap| rewrap.index == command.rewrap && rewrap.finished_at.is_none());
    let Some(mut rewrap) = in_progress else {
        return reject(Message::StaleRewrap);
    };
    rewrap.looked_at += u64::from(command.looked_at);
    rewrap.found += command.rows.len() as u64;
    rewrap.failed += u64::from(command.failed);
    rewrap.failure =
        rewrap.failure.or_else(|| command.failure.map(|failure| truncated(&failure).to_owned()));
    for row in command.rows {
        rewrap.rewrapped += u64::from(replace(work, row)?);
    }
    rewrap.after = command.after;
    if rewrap.after.is_empty() {
        end_pass(work, actor, &mut rewrap)?;
    }
    write(work, &rewrap)?;
    Ok(Outcome::Done)
}

/// Finishes the rewrap if this pass found nothing and no late writes can still arrive. Otherwise starts the
/// next pass.
fn end_pass(work: &mut ApplyContext<'_>, actor: &Actor, rewrap: &mut KeyRewrap) -> Decided<()> {
    let now = work.entry.now;
    if rewrap.found == 0 && rewrap.pass_began_at >= rewrap.began_at + REWRAP_LATE_WRITES_MS {
        rewrap.finished_at = Some(now);
        let target = format!("key/{}", rewrap.key);
        let action = AuditAction::FinishRewrap;
        return Ok(audit::record_done(&mut work.rows, &work.entry, actor, action, &target)?);
    }
    rewrap.pass = rewrap.pass.saturating_add(1);
    rewrap.pass_began_at = now;
    rewrap.looked_at = 0;
    rewrap.found = 0;
    rewrap.failed = 0;
    rewrap.failure = None;
    Ok(())
}

/// Replaces an envelope unless the row changed since being read; returns whether the envelope was
/// replaced.
fn replace(work: &mut ApplyContext<'_>, row: RewrappedRow) -> Decided<bool> {
    let Some(space) = Space::from_byte(row.space).filter(|space| SEALED.contains(space)) else {
        return reject(Message::SpaceNotEncrypted { space: row.space });
    };
    let stored: Option<SealedSecret> = work.rows.record(space, &row.key)?;
    let Some(stored) = stored.filter(|stored| sha256([&stored.envelope[..]]) == row.before) else {
        return Ok(false);
    };
    let replaced = SealedSecret { envelope: row.envelope, ..stored };
    work.rows.put_record(space, row.key, &replaced)?;
    Ok(true)
}

fn write(work: &mut ApplyContext<'_>, rewrap: &KeyRewrap) -> Decided<()> {
    work.effects.configuration = true;
    Ok(work.rows.put_record(Space::Cluster, keys::cluster(ClusterKey::Rewrap), rewrap)?)
}

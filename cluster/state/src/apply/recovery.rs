//! Replays the recovery log, and decides whether a restored cluster may be released (ADR 0007).

use super::audit::{self, DONE, NewEntry};
use super::work::{ApplyContext, Decided, reject};
use super::{access, content, enrollment};
use crate::command::Actor;
use crate::command::recovery::ChangeRecovery;
use crate::keys::{self, OwnedRow};
use crate::outcome::Outcome;
use crate::query;
use crate::query::recovery::{lacks_record, recovery_destinations};
use crate::query::restore::{is_held, predecessors, reopened_rotations, restore_state};
use crate::record::recovery::{RecoveryFact, RecoveryRecord, RestoreState};
use crate::record::{AuditAction, ClusterKey, ClusterOrigin};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{LINEAGE_FROM, RECOVERY_LOG_FROM};

/// Maximum number of destinations that are remembered. A new one evicts the oldest.
const DESTINATIONS_MAX: usize = 16;

pub(super) fn change(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: ChangeRecovery,
) -> Decided {
    match command {
        ChangeRecovery::AddDestination(destination) => {
            let mut all = recovery_destinations(&work.rows)?;
            all.retain(|known| *known != destination);
            all.push(destination);
            all.drain(..all.len().saturating_sub(DESTINATIONS_MAX));
            work.rows.put_record(Space::Cluster, OwnedRow::RecoveryDestinations.key(None), &all)?;
        }
        ChangeRecovery::Replay(record) => replay(work, *record)?,
        ChangeRecovery::ReplayAccess(record) => access::replay_access(work, actor, &record)?,
        ChangeRecovery::FinishReplay(written_at) => {
            let state = unblock(work, Some(written_at))?;
            if state.releases {
                release(work)?;
            }
        }
        ChangeRecovery::Override => {
            unblock(work, None)?;
            if work.has_version(LINEAGE_FROM)? {
                audit_in_organizations(work, actor)?;
            }
        }
        ChangeRecovery::AddPredecessor(cluster_id) => {
            let mut state = restore_state(&work.rows)?;
            state.add_predecessor(predecessors(&work.rows)?, cluster_id);
            write(work, &state)?;
        }
    }
    Ok(Outcome::Done)
}

fn replay(work: &mut ApplyContext<'_>, record: RecoveryRecord) -> Decided<()> {
    if !lacks_record(&work.rows, &record)? {
        return Ok(());
    }
    let org = &record.org_id;
    let app = &record.app_id;
    match record.fact {
        RecoveryFact::Erasure(document, erasure) => {
            content::erase(work, org, app, &document, erasure)
        }
        RecoveryFact::Rotation(rotation, genesis, previous) => {
            enrollment::replay::rotation(work, org, app, &rotation, &genesis, previous.as_ref())
        }
        RecoveryFact::Reissue(certificate) => {
            enrollment::replay::reissue(work, org, app, certificate)
        }
        RecoveryFact::Revocation(revocation) => {
            enrollment::replay::revocation(work, org, app, revocation)
        }
        RecoveryFact::RevokedNode(node) => enrollment::replay::revoked_node(work, org, app, &node),
    }
}

/// Records a forced release in every organization's chain. What the log has is unknown, so any of them may be affected.
fn audit_in_organizations(work: &mut ApplyContext<'_>, actor: &Actor) -> Decided<()> {
    for organization in query::organizations(&work.rows, None, usize::MAX)? {
        let action = AuditAction::ForceRelease.stored_under(None);
        let new = NewEntry { actor, action, target: "recovery_log", result: DONE, count: 1 };
        let details = Vec::from_iter(AuditAction::ForceRelease.detail());
        let chain = Some(&organization.org_id);
        audit::append_detailed(&mut work.rows, &work.entry, chain, new, details)?;
    }
    Ok(())
}

fn write(work: &mut ApplyContext<'_>, state: &RestoreState) -> Decided<()> {
    work.rows.put_record(Space::Cluster, OwnedRow::RestoreState.key(None), state)?;
    work.effects.configuration = true;
    work.effects.settings = true;
    Ok(())
}

/// Ends the wait for the log, and whatever else blocks the release of a held cluster.
fn unblock(work: &mut ApplyContext<'_>, replayed_to: Option<u64>) -> Decided<RestoreState> {
    let mut state = restore_state(&work.rows)?;
    if is_held(&work.rows)? || work.has_version(LINEAGE_FROM)? {
        state.awaits_log = false;
        state.checks_rotations = false;
        state.replayed_to = state.replayed_to.max(replayed_to);
        write(work, &state)?;
    }
    Ok(state)
}

/// Releases a restored cluster, unless it may have undone a response to an incident.
pub(super) fn release(work: &mut ApplyContext<'_>) -> Decided<()> {
    let Some(origin) = query::origin(&work.rows)? else { return Ok(()) };
    if origin.is_held == Some(true) && work.has_version(RECOVERY_LOG_FROM)? {
        let state = restore_state(&work.rows)?;
        if state.awaits_log {
            return reject(Message::RecoveryLogMissing);
        }
        if state.checks_rotations
            && let Some((org, app)) = reopened_rotations(&work.rows, &state)?.into_iter().next()
        {
            return reject(Message::RotationReopened { org, app });
        }
        if work.has_version(LINEAGE_FROM)? {
            write(work, &RestoreState { released_at: Some(work.entry.now), ..state })?;
        }
    }
    let released = ClusterOrigin { is_held: Some(false), ..origin };
    Ok(work.rows.put_record(Space::Cluster, keys::cluster(ClusterKey::Origin), &released)?)
}

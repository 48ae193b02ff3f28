//! The steps of a move, and what an organization may not do while it moves (ADR 0007).

use super::overlay::Overlay;
use super::version;
use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::{ChangeAccess, Command, ConfirmStop, MoveOrganization, MoveStep};
use crate::description::{Audit, Effect, Request};
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{Relocation, RelocationPhase as Phase};
use crate::rejection::Message;
use crate::space::{ReadError, Space};
use crate::version_gates::DESCRIPTIONS_FROM;

/// Applies an operator's step.
pub(super) fn step(work: &mut ApplyContext<'_>, command: MoveOrganization) -> Decided {
    let MoveOrganization { org_id: org, step } = command;
    if !query::has_organization(&work.rows, &org)? {
        return reject(Message::OrganizationNotFound { org: echo(org.as_str()) });
    }
    let cluster_id =
        query::settings(&work.rows)?.map(|settings| settings.cluster_id).unwrap_or_default();
    let next = match (query::relocation(&work.rows, &org)?, step) {
        (None, MoveStep::Begin) => {
            Some(Relocation::new(org.clone(), (cluster_id, work.entry.index), work.entry.now))
        }
        (None, MoveStep::Cancel | MoveStep::Accept(_)) => return Ok(Outcome::Done),
        (None, MoveStep::HandOver { .. }) => return reject(Message::MoveNotStopped { org }),
        (Some(stored), step) => advance(stored, step, cluster_id)?,
    };
    let key = OwnedRow::Relocation.key(Some(&org));
    match next {
        Some(next) => work.rows.put_record(Space::Cluster, key, &next)?,
        None => work.rows.delete(Space::Cluster, key)?,
    }
    work.effects.configuration = true;
    work.effects.formations = true;
    work.effects.sinks = true;
    Ok(Outcome::Done)
}

/// Returns a move after a step; `None` if the step ends it, and the organization runs in this cluster.
fn advance(
    stored: Relocation,
    step: MoveStep,
    cluster_id: [u8; 16],
) -> Decided<Option<Relocation>> {
    let org = stored.org_id.clone();
    match (stored.phase, step) {
        (Phase::Arrived, MoveStep::Accept(code)) if code == stored.release_code(cluster_id) => {
            Ok(None)
        }
        (Phase::Arrived, MoveStep::Accept(_)) => reject(Message::WrongReleaseCode),
        (Phase::Arrived | Phase::InTransit, _) => reject(Message::MoveTargetsThisCluster { org }),
        (_, MoveStep::Accept(_)) => reject(Message::MoveLeavesThisCluster { org }),
        (_, MoveStep::Begin) => Ok(Some(stored)),
        (Phase::Stopping | Phase::Stopped, MoveStep::Cancel) => Ok(None),
        (Phase::HandedOver(_), MoveStep::Cancel) => reject(Message::OrganizationHandedOver { org }),
        (Phase::Stopping, MoveStep::HandOver { .. }) => reject(Message::MoveNotStopped { org }),
        (phase, MoveStep::HandOver { receipt, replaces }) => {
            match stored.target_of(&receipt).map(Phase::HandedOver) {
                None if stored.revoked_at.is_some() && phase == Phase::Stopped => {
                    reject(Message::MoveSnapshotOutdated { org })
                }
                None => reject(Message::WrongReceipt),
                // The receipt shows that the target has every revocation so far.
                Some(next) if phase == Phase::Stopped => {
                    Ok(Some(Relocation { phase: next, revoked_at: None, ..stored }))
                }
                Some(next) if phase == next || replaces => {
                    Ok(Some(Relocation { phase: next, ..stored }))
                }
                Some(_) => reject(Message::OrganizationHandedOver { org }),
            }
        }
    }
}

/// Applies the leader's confirmation.
pub(super) fn confirm_stop(work: &mut ApplyContext<'_>, command: &ConfirmStop) -> Decided {
    let stored = query::relocation(&work.rows, &command.org_id)?;
    if let Some(stored) =
        stored.filter(|one| one.phase == Phase::Stopping && one.index == command.index)
    {
        let key = OwnedRow::Relocation.key(Some(&command.org_id));
        work.rows.put_record(
            Space::Cluster,
            key,
            &Relocation { phase: Phase::Stopped, ..stored },
        )?;
        work.effects.configuration = true;
        work.effects.sinks = true;
    }
    Ok(Outcome::Done)
}

/// Returns the rejection of a client's request to a moving organization, whose effect the target would lack.
pub(super) fn check_request(
    overlay: &Overlay<'_>,
    command: &Command,
    effect: Effect,
    request: &Request<'_>,
) -> Result<Option<Message>, ReadError> {
    let Some(org) = request.target.org else { return Ok(None) };
    let Some(Relocation { phase, .. }) = query::relocation(overlay, org)? else { return Ok(None) };
    let is_accepted = match version::current(overlay)? {
        DESCRIPTIONS_FROM.. => effect.is_accepted_while_moving(),
        _ => request.audit == Audit::Skipped || is_accepted_in_version_9(command),
    };
    // These remove the copy that is left behind, and reuse its ID.
    let removes_copy = matches!(
        command,
        Command::SetHistoryRetention(_)
            | Command::DeleteFormation(_)
            | Command::DeleteOrganization(_)
            | Command::CreateOrganization(_)
    );
    Ok(match phase {
        _ if is_accepted => None,
        Phase::HandedOver(_) if removes_copy => None,
        Phase::HandedOver(_) => Some(Message::OrganizationMoved { org: org.clone() }),
        _ => Some(Message::OrganizationMoving { org: org.clone() }),
    })
}

fn is_accepted_in_version_9(command: &Command) -> bool {
    use ChangeAccess::*;
    match command {
        Command::MoveOrganization(_) => true,
        Command::ChangeAccess(change) => matches!(
            **change,
            OpenSession(_)
                | EndSession(_)
                | EndOwnSessions(_)
                | RequestApproval { .. }
                | Approve(_)
                | DeleteApproval(_)
        ),
        _ => false,
    }
}

/// Records a revocation in the moves whose snapshots may still grant that access. Every snapshot has the platform's
/// providers, roles and tokens.
///
/// Before the handover, this invalidates the receipts of those snapshots. Afterward, only the operator can repeat the
/// revocation on the target, which a problem demands.
pub(super) fn record_revocation(work: &mut ApplyContext<'_>, owner: Option<&OrgId>) -> Decided<()> {
    if version::current(&work.rows)? < DESCRIPTIONS_FROM {
        return Ok(());
    }
    let moves = match owner {
        Some(org) => Vec::from_iter(query::relocation(&work.rows, org)?),
        None => query::relocations(&work.rows)?,
    };
    for stored in moves {
        let index = match stored.phase {
            Phase::Stopped => work.entry.index,
            Phase::HandedOver(_) => stored.index,
            Phase::Stopping | Phase::InTransit | Phase::Arrived => continue,
        };
        let key = OwnedRow::Relocation.key(Some(&stored.org_id));
        let revoked = Relocation { index, revoked_at: Some(work.entry.now), ..stored };
        work.rows.put_record(Space::Cluster, key, &revoked)?;
    }
    Ok(())
}

/// Records that a command removes part of an organization that has been handed over, so that it isn't exported again.
pub(super) fn record_pruning(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    if let Some(stored) = query::relocation(&work.rows, org)? {
        work.rows.put_record(
            Space::Cluster,
            OwnedRow::Relocation.key(Some(org)),
            &Relocation { is_pruned: true, ..stored },
        )?;
    }
    Ok(())
}

/// Rejects input to a moving organization, which must not be acknowledged.
pub(super) fn check_running(work: &ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    match query::relocation(&work.rows, org)? {
        Some(_) => reject(Message::OrganizationMoving { org: org.clone() }),
        None => Ok(()),
    }
}

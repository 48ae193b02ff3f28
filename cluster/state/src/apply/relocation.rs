//! The steps of a move, and what an organization may not do while it moves (ADR 0007).

use super::overlay::Overlay;
use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::{ChangeAccess, Command, ConfirmStop, Extension, MoveOrganization, MoveStep};
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{Relocation, RelocationPhase as Phase};
use crate::rejection::Message;
use crate::space::{ReadError, Space};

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
    (work.effects.configuration, work.effects.formations, work.effects.sinks) = (true, true, true);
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
                None => reject(Message::WrongReceipt),
                Some(next) if phase == Phase::Stopped || phase == next || replaces => {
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
        (work.effects.configuration, work.effects.sinks) = (true, true);
    }
    Ok(Outcome::Done)
}

/// Returns the rejection of a client's request to a moving organization, whose effect the target would lack.
pub(super) fn check_request(
    overlay: &Overlay<'_>,
    org: Option<&OrgId>,
    command: &Command,
) -> Result<Option<Message>, ReadError> {
    let Some(org) = org else { return Ok(None) };
    let Some(Relocation { phase, .. }) = query::relocation(overlay, org)? else { return Ok(None) };
    let is_handed_over = matches!(phase, Phase::HandedOver(_));
    let is_allowed = match command {
        Command::Extension(Extension::MoveOrganization(_)) => true,
        // Sessions and approvals don't move.
        Command::ChangeAccess(change) => matches!(
            **change,
            ChangeAccess::OpenSession(_)
                | ChangeAccess::EndSession(_)
                | ChangeAccess::EndOwnSessions(_)
                | ChangeAccess::RequestApproval { .. }
                | ChangeAccess::Approve(_)
                | ChangeAccess::DeleteApproval(_)
        ),
        // These remove the copy that is left behind, and reuse its ID.
        Command::SetHistoryRetention(_)
        | Command::DeleteFormation(_)
        | Command::DeleteOrganization(_)
        | Command::CreateOrganization(_) => is_handed_over,
        _ => false,
    };
    Ok(match (is_allowed, is_handed_over) {
        (true, _) => None,
        (false, true) => Some(Message::OrganizationMoved { org: org.clone() }),
        (false, false) => Some(Message::OrganizationMoving { org: org.clone() }),
    })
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

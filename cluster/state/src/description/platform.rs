//! The descriptions of the commands for notifiers, directories, moves, the clock and recovery.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::Approval::{Never, Reviewed};
use super::Audit::{As, Skipped};
use super::Effect::{Coordinates, EndsAccess, Grows};
use super::Permission::{Credential, Role};
use super::target::Stored;
use super::{Change, Description, Operation, Target, client};
use crate::command::{
    ChangeClock, ChangeDirectory, ChangeRecovery, DirectoryChange, MoveOrganization, MoveStep,
    SetNotifier,
};
use crate::record::recovery::{RecoveryFact, RecoveryRecord};
use crate::record::{
    AccessDecision, AccessSubject, AuditAction as Action, EntryKind, Revocation, SUBJECT_PREFIX,
};
use crate::rejection::truncated;

pub(super) fn set_notifier(c: &SetNotifier) -> Description<'_> {
    let owner = c.org_id.as_ref();
    let (effect, action) = match c.settings {
        Some(_) => (Grows, Action::SetNotifier),
        None => (EndsAccess, Action::DeleteNotifier),
    };
    let target = Target::chain(owner).noting(format!("notifier {}", truncated(&c.name)));
    let operation = owner.map_or(Operation::UpdateSettings, |_| Operation::UpdateOrganization);
    client(effect, As(action).on(target), Role(operation), Never)
}

pub(super) fn change_directory(c: &ChangeDirectory) -> Description<'_> {
    let target = Target::scoped("idp", &c.provider);
    match c.change {
        DirectoryChange::Contact => client(Coordinates, Skipped.on(target), Credential, Never),
        DirectoryChange::Configure { .. } => {
            let audit = As(Action::SetScimTrust).on(target.noting("trust"));
            client(Grows, audit, Role(Operation::ChangeProvider), Reviewed(Change::Directory(c)))
        }
    }
}

pub(super) fn move_organization(c: &MoveOrganization) -> Description<'_> {
    let (action, approval) = match c.step {
        MoveStep::Begin => (Action::StartMove, Reviewed(Change::Move(&c.org_id))),
        MoveStep::Cancel => (Action::CancelMove, Never),
        MoveStep::HandOver { .. } => (Action::HandOverOrganization, Never),
        MoveStep::Accept(_) => (Action::AcceptOrganization, Never),
    };
    let audit = As(action).on(Target::organization(&c.org_id));
    client(Coordinates, audit, Role(Operation::ReleaseCluster), approval)
}

pub(super) fn change_clock(c: &ChangeClock) -> Description<'_> {
    let audit = |action| As(action).on(Target::new(None, "clock"));
    match c {
        ChangeClock::RecordJump(_) => {
            client(Coordinates, audit(Action::RecordClockJump), Credential, Never)
        }
        ChangeClock::Confirm => {
            client(Coordinates, audit(Action::ConfirmClock), Role(Operation::UpdateSettings), Never)
        }
        ChangeClock::Reset | ChangeClock::ForceReset => {
            client(Coordinates, audit(Action::ResetClock), Role(Operation::UpdateSettings), Never)
        }
    }
}

pub(super) fn change_recovery(command: &ChangeRecovery) -> Description<'_> {
    let audit = |action| As(action).on(Target::new(None, "recovery_log"));
    match command {
        ChangeRecovery::AddDestination(_) => {
            client(Coordinates, Skipped.on(Target::new(None, "recovery_log")), Credential, Never)
        }
        ChangeRecovery::Replay(record) => {
            let RecoveryRecord { org_id: org, app_id: app, fact, .. } = &**record;
            let (action, target) = match fact {
                RecoveryFact::Rotation(..) => (Action::ReplayRecord, Target::formation(org, app)),
                RecoveryFact::Reissue(one) => {
                    (Action::ReplayReissue, Target::certificate(org, app, &one.node_id))
                }
                RecoveryFact::Revocation(Revocation { node_id, .. })
                | RecoveryFact::RevokedNode(node_id) => {
                    (Action::ReplayRevocation, Target::certificate(org, app, node_id))
                }
                RecoveryFact::Erasure(key, _) => {
                    (Action::ReplayRecord, Target::in_formation("document", org, app, key.as_str()))
                }
            };
            client(EndsAccess, As(action).on(target), Credential, Never)
        }
        ChangeRecovery::ReplayAccess(record) => replay_access(record),
        ChangeRecovery::FinishReplay(_) => {
            client(Coordinates, audit(Action::FinishReplay), Credential, Never)
        }
        ChangeRecovery::AddPredecessor(_) => {
            client(Coordinates, audit(Action::AdoptLog), Credential, Never)
        }
        ChangeRecovery::Override => {
            client(Coordinates, audit(Action::ForceRelease), Role(Operation::ReleaseCluster), Never)
        }
    }
}

fn replay_access(record: &AccessDecision) -> Description<'_> {
    let (action, target) = match &record.subject {
        AccessSubject::Role(id) => (Action::ReplayWithdrawal, Target::stored(Stored::Binding(id))),
        AccessSubject::User(provider, id) => (
            Action::ReplayOffboarding,
            Target::stored(Stored::Entry(provider, EntryKind::User, id)),
        ),
        AccessSubject::Person(provider, subject) => {
            let name = format!("{SUBJECT_PREFIX}{}", truncated(subject));
            (Action::ReplayOffboarding, Target::scoped("idp", provider).noting(name))
        }
    };
    // The record of a later grant changes nobody's access.
    let audit = if record.is_ended { As(action) } else { Skipped };
    client(EndsAccess, audit.on(target), Credential, Never)
}

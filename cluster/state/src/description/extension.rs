//! The descriptions of the commands that were added after cluster version 8.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::Approval::{Never, Reviewed};
use super::Audit::{Named, Skipped};
use super::Effect::{Coordinates, DestroysData, EndsAccess, ExposesData, FreesSpace, Grows};
use super::Permission::{Credential, Role};
use super::{
    AuditName as Name, Change, Description, Operation, Target, change, client, leader, of_owner,
    quoted,
};
use crate::command::maintenance::ChangeClock as Clock;
use crate::command::recovery::ChangeRecovery as Recovery;
use crate::command::{
    ChangeTrust, CoverageChange, DirectoryChange, Extension, LinkChange, MoveStep, Relearned,
    RotationStart, TrustChange,
};
use crate::record::recovery::{RecoveryFact, RecoveryRecord};
use crate::record::{AuditAction as Action, DocumentAction, Revocation};
use crate::rejection::truncated;

pub(crate) fn describe_extension(command: &Extension) -> Description<'_> {
    use Extension::*;
    let formation =
        |name, org, app| Named(Action::UpdateFormation, name).on(Target::formation(org, app));
    let sink = |name, org, id| Named(Action::UpdateSink, name).on(Target::sink(org, id));
    match command {
        ChangeLinks(c) => {
            let name = match c.change {
                LinkChange::SetBudget(_) => Name::SetLinkBudget,
                LinkChange::Check => Name::CheckDevices,
                LinkChange::Dismiss => Name::DismissOutstandingDocuments,
            };
            let audit = formation(name, &c.org_id, &c.app_id);
            client(Grows, audit, Role(Operation::UpdateFormation), Never)
        }
        ChangePresence(c) => {
            let name = if c.changes_keys() {
                Name::ChangeDeviceKeys
            } else {
                Name::ChangePresenceSettings
            };
            let audit = formation(name, &c.org_id, &c.app_id);
            client(Grows, audit, Role(Operation::UpdateFormation), Never)
        }
        ChangeFormationSettings(c) => {
            let audit = formation(Name::ChangeFormationSettings, &c.org_id, &c.app_id);
            client(Grows, audit, Role(Operation::UpdateFormation), Never)
        }
        SetPolicies(c) => {
            let audit = formation(Name::SetPolicies, &c.org_id, &c.app_id);
            let approval = Reviewed(Change::Policies(c));
            client(DestroysData, audit, Role(Operation::UpdateFormation), approval)
        }
        ChangeDocument(c) => {
            let key = c.document.as_str();
            let target = Target::in_formation("document", &c.org_id, &c.app_id, key);
            match &c.action {
                DocumentAction::Erase => {
                    let audit = Named(Action::UpdateFormation, Name::EraseDocument).on(target);
                    let approval =
                        change(format!("erase the document {} of {}", quoted(key), c.app_id));
                    client(DestroysData, audit, Role(Operation::ChangeRetention), approval)
                }
                // Unless the version is withheld, this does no more than any device's next write could.
                DocumentAction::Resolve(heads) => {
                    let audit = Named(Action::UpdateFormation, Name::ResolveDivergence).on(target);
                    let chosen = heads.as_deref().map(|heads| Change::Resolution(c, heads));
                    let approval = chosen.map_or(Never, Reviewed);
                    client(Grows, audit, Role(Operation::UpdateFormation), approval)
                }
            }
        }
        // A stored key decrypts nothing until a sink's decoding says so, which is what needs the approval.
        SetApplicationKey(c) => {
            let (effect, name) = match c.key {
                Some(_) => (Grows, Name::SetApplicationKey),
                None => (EndsAccess, Name::RemoveApplicationKey),
            };
            let audit = formation(name, &c.org_id, &c.app_id);
            client(effect, audit, Role(Operation::ExportCredentials), Never)
        }
        ChangeTrust(c) => change_trust(c),
        // The approval to delete the formation has covered its documents.
        SendDeletions(c) => {
            let audit = Named(Action::DeleteFormation, Name::SendDeletions);
            let target = Target::formation(&c.org_id, &c.app_id);
            client(Grows, audit.on(target), Role(Operation::DeleteFormation), Never)
        }
        Relearn(c) => {
            let (effect, audit, node) = match &c.signed {
                Relearned::Certificate(signed) => (
                    Grows,
                    Named(Action::IssueCertificate, Name::RelearnCertificate),
                    &signed.node_id,
                ),
                Relearned::Revocation { node_id, .. } => {
                    (EndsAccess, Named(Action::RevokeCertificate, Name::RelearnRevocation), node_id)
                }
            };
            client(
                effect,
                audit.on(Target::certificate(&c.org_id, &c.app_id, node)),
                Credential,
                Never,
            )
        }
        SetSinkDecoding(c) => {
            let operation = if c.decoding.decrypt {
                Operation::ExportCredentials
            } else {
                Operation::UpdateSink
            };
            let audit = sink(Name::SetSinkDecoding, &c.org_id, &c.sink_id);
            client(ExposesData, audit, Role(operation), Reviewed(Change::Decoding(c)))
        }
        ChangeCoverage(c) => {
            let name = match c.change {
                CoverageChange::Backfill { .. } => Name::BackfillSink,
                CoverageChange::Dismiss => Name::DismissSinkGaps,
                CoverageChange::Repair(_) => Name::DecideRepair,
            };
            client(Grows, sink(name, &c.org_id, &c.sink_id), Role(Operation::UpdateSink), Never)
        }
        SetAuditRetention(c) => {
            let owner = c.org_id.as_ref();
            let audit = Named(of_owner(owner), Name::SetAuditRetention).on(Target::chain(owner));
            let approval = Reviewed(Change::AuditRetention(c));
            client(DestroysData, audit, Role(Operation::ForwardAudit), approval)
        }
        SetNotifier(c) => {
            let owner = c.org_id.as_ref();
            let (effect, name) = match c.settings {
                Some(_) => (Grows, Name::SetNotifier),
                None => (EndsAccess, Name::DeleteNotifier),
            };
            let target = Target::chain(owner).noting(format!("notifier {}", truncated(&c.name)));
            let operation =
                owner.map_or(Operation::UpdateSettings, |_| Operation::UpdateOrganization);
            client(effect, Named(of_owner(owner), name).on(target), Role(operation), Never)
        }
        ChangeDirectory(c) => {
            let target = Target::scoped("idp", &c.provider);
            match c.change {
                DirectoryChange::Contact => {
                    client(Coordinates, Skipped.on(target), Credential, Never)
                }
                DirectoryChange::Configure { .. } => {
                    let audit =
                        Named(Action::ChangeScim, Name::SetScimTrust).on(target.noting("trust"));
                    client(
                        Grows,
                        audit,
                        Role(Operation::ChangeProvider),
                        Reviewed(Change::Directory(c)),
                    )
                }
            }
        }
        MoveOrganization(c) => {
            let (name, approval) = match c.step {
                MoveStep::Begin => (Name::StartMove, Reviewed(Change::Move(&c.org_id))),
                MoveStep::Cancel => (Name::CancelMove, Never),
                MoveStep::HandOver { .. } => (Name::HandOverOrganization, Never),
                MoveStep::Accept(_) => (Name::AcceptOrganization, Never),
            };
            let audit = Named(Action::UpdateOrganization, name).on(Target::organization(&c.org_id));
            client(Coordinates, audit, Role(Operation::ReleaseCluster), approval)
        }
        ChangeClock(c) => {
            let audit = |name| Named(Action::UpdateSettings, name).on(Target::new(None, "clock"));
            match c {
                Clock::RecordJump(_) => {
                    client(Coordinates, audit(Name::RecordClockJump), Credential, Never)
                }
                Clock::Confirm => client(
                    Coordinates,
                    audit(Name::ConfirmClock),
                    Role(Operation::UpdateSettings),
                    Never,
                ),
                Clock::Reset | Clock::ForceReset => client(
                    Coordinates,
                    audit(Name::ResetClock),
                    Role(Operation::UpdateSettings),
                    Never,
                ),
            }
        }
        ChangeSecuritySettings(_) => {
            let audit = Named(Action::UpdateSettings, Name::ChangeSecuritySettings);
            let target = Target::new(None, "settings");
            client(Grows, audit.on(target), Role(Operation::UpdateSettings), Never)
        }
        ChangeRecovery(c) => change_recovery(c),
        RecordUptime(c) => leader(Coordinates, c.fence),
        ContinueDeletion(c) => leader(FreesSpace, c.fence),
        ReportLinks(c) => leader(Coordinates, c.fence),
        ContinueErasure(c) => leader(DestroysData, c.fence),
        TrimAudit(c) => leader(DestroysData, c.fence),
        ReportCoverage(c) => leader(Coordinates, c.fence),
        ReportPresence(c) => leader(Coordinates, c.fence),
        ReportNotifier(c) => leader(Coordinates, c.fence),
        TrimPastVersions(c) => leader(DestroysData, c.fence),
        ConfirmStop(c) => leader(Coordinates, c.fence),
    }
}

fn change_recovery(command: &Recovery) -> Description<'_> {
    let audit = |name| Named(Action::UpdateSettings, name).on(Target::new(None, "recovery_log"));
    match command {
        Recovery::AddDestination(_) => {
            client(Coordinates, Skipped.on(Target::new(None, "recovery_log")), Credential, Never)
        }
        Recovery::Replay(record) => {
            let RecoveryRecord { org_id: org, app_id: app, fact, .. } = &**record;
            let (action, target) = match fact {
                RecoveryFact::Rotation(..) => {
                    (Action::UpdateFormation, Target::formation(org, app))
                }
                RecoveryFact::Reissue(one) => {
                    (Action::IssueCertificate, Target::certificate(org, app, &one.node_id))
                }
                RecoveryFact::Revocation(Revocation { node_id, .. })
                | RecoveryFact::RevokedNode(node_id) => {
                    (Action::RevokeCertificate, Target::certificate(org, app, node_id))
                }
                RecoveryFact::Erasure(key, _) => (
                    Action::UpdateFormation,
                    Target::in_formation("document", org, app, key.as_str()),
                ),
            };
            client(EndsAccess, Named(action, Name::ReplayRecord).on(target), Credential, Never)
        }
        Recovery::FinishReplay(_) => {
            client(Coordinates, audit(Name::FinishReplay), Credential, Never)
        }
        Recovery::AddPredecessor(_) => {
            client(Coordinates, audit(Name::AdoptLog), Credential, Never)
        }
        Recovery::Override => {
            client(Coordinates, audit(Name::ForceRelease), Role(Operation::ReleaseCluster), Never)
        }
    }
}

fn change_trust(
    ChangeTrust { org_id, app_id: app, change: trust }: &ChangeTrust,
) -> Description<'_> {
    let audit = |name| Named(Action::UpdateFormation, name).on(Target::formation(org_id, app));
    match trust {
        TrustChange::StartRotation(start) => {
            let approval = change(rotation(start, app.as_str()));
            client(
                EndsAccess,
                audit(Name::StartRotation),
                Role(Operation::ExportCredentials),
                approval,
            )
        }
        TrustChange::FinishRotation(generation) => {
            let approval =
                change(format!("finish the rotation of {app} to generation {generation}"));
            client(
                EndsAccess,
                audit(Name::FinishRotation),
                Role(Operation::ExportCredentials),
                approval,
            )
        }
        // This grants no more than issuing the devices new certificates would.
        TrustChange::Confirm(_) => {
            client(Grows, audit(Name::ConfirmDevices), Role(Operation::IssueCertificate), Never)
        }
        TrustChange::SetRenewalGrace(_) => {
            client(Grows, audit(Name::SetRenewalGrace), Role(Operation::UpdateFormation), Never)
        }
    }
}

fn rotation(start: &RotationStart, app: &str) -> String {
    let RotationStart {
        genesis: _,
        reissued: _,
        previous_genesis,
        previous_authority,
        is_emergency,
        is_secret_chosen,
    } = start;
    let what = match (previous_genesis, previous_authority) {
        (Some(_), Some(_)) => "secret and authority",
        (Some(_), None) => "secret",
        (None, _) => "authority",
    };
    let whose = match is_secret_chosen {
        Some(true) => ", to a secret that the requester has chosen and therefore knows",
        Some(false) | None => "",
    };
    let how = if *is_emergency { ", and end the old credentials at once" } else { "" };
    format!("rotate the {what} of {app}{whose}{how}")
}

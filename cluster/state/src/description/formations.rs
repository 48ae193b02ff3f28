//! The descriptions of the commands that change a formation's devices, documents, trust or delivery.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::Approval::{Never, Reviewed};
use super::Audit::As;
use super::Effect::{DestroysData, EndsAccess, ExposesData, Grows};
use super::Permission::{Credential, Role};
use super::{AuditedTarget, Change, Description, Operation, Target, change, client, quoted};
use crate::command::{
    ChangeCoverage, ChangeDocument, ChangeLinks, ChangePresence, ChangeTrust, CoverageChange,
    LinkChange, Relearn, Relearned, RotationStart, SetApplicationKey, SetSinkDecoding, TrustChange,
};
use crate::ids::{AppId, OrgId};
use crate::record::{AuditAction as Action, DocumentAction};

/// Returns the audit entry of a change to a formation.
pub(super) fn audit<'c>(action: Action, org: &'c OrgId, app: &'c AppId) -> AuditedTarget<'c> {
    As(action).on(Target::formation(org, app))
}

pub(super) fn change_links(c: &ChangeLinks) -> Description<'_> {
    let action = match c.change {
        LinkChange::SetBudget(_) => Action::SetLinkBudget,
        LinkChange::Check => Action::CheckDevices,
        LinkChange::Dismiss => Action::DismissOutstandingDocuments,
    };
    let audit = audit(action, &c.org_id, &c.app_id);
    client(Grows, audit, Role(Operation::UpdateFormation), Never)
}

pub(super) fn change_presence(c: &ChangePresence) -> Description<'_> {
    let action = if c.changes_keys() {
        Action::ChangeDeviceKeys
    } else if c.changes_inventory() {
        Action::ChangeInventory
    } else {
        Action::ChangePresenceSettings
    };
    let audit = audit(action, &c.org_id, &c.app_id);
    client(Grows, audit, Role(Operation::UpdateFormation), Never)
}

pub(super) fn change_document(c: &ChangeDocument) -> Description<'_> {
    let key = c.document.as_str();
    let target = Target::in_formation("document", &c.org_id, &c.app_id, key);
    match &c.action {
        DocumentAction::Erase => {
            let audit = As(Action::EraseDocument).on(target);
            let approval = change(format!("erase the document {} of {}", quoted(key), c.app_id));
            client(DestroysData, audit, Role(Operation::ChangeRetention), approval)
        }
        // Unless the version is withheld, this does no more than any device's next write could.
        DocumentAction::Resolve(heads) => {
            let audit = As(Action::ResolveDivergence).on(target);
            let chosen = heads.as_deref().map(|heads| Change::Resolution(c, heads));
            let approval = chosen.map_or(Never, Reviewed);
            client(Grows, audit, Role(Operation::UpdateFormation), approval)
        }
    }
}

pub(super) fn set_application_key(c: &SetApplicationKey) -> Description<'_> {
    let (effect, action) = match c.key {
        Some(_) => (Grows, Action::SetApplicationKey),
        None => (EndsAccess, Action::RemoveApplicationKey),
    };
    let audit = audit(action, &c.org_id, &c.app_id);
    client(effect, audit, Role(Operation::ExportCredentials), Never)
}

pub(super) fn relearn(c: &Relearn) -> Description<'_> {
    let (effect, audit, node) = match &c.signed {
        Relearned::Certificate(signed) => (Grows, As(Action::RelearnCertificate), &signed.node_id),
        Relearned::Revocation { node_id, .. } => {
            (EndsAccess, As(Action::RelearnRevocation), node_id)
        }
    };
    client(effect, audit.on(Target::certificate(&c.org_id, &c.app_id, node)), Credential, Never)
}

pub(super) fn set_sink_decoding(c: &SetSinkDecoding) -> Description<'_> {
    let operation =
        if c.decoding.decrypt { Operation::ExportCredentials } else { Operation::UpdateSink };
    let audit = As(Action::SetSinkDecoding).on(Target::sink(&c.org_id, &c.sink_id));
    client(ExposesData, audit, Role(operation), Reviewed(Change::Decoding(c)))
}

pub(super) fn change_coverage(c: &ChangeCoverage) -> Description<'_> {
    let action = match c.change {
        CoverageChange::Backfill { .. } => Action::BackfillSink,
        CoverageChange::Dismiss => Action::DismissSinkGaps,
        CoverageChange::Repair(_) => Action::DecideRepair,
    };
    client(
        Grows,
        As(action).on(Target::sink(&c.org_id, &c.sink_id)),
        Role(Operation::UpdateSink),
        Never,
    )
}

pub(super) fn change_trust(
    ChangeTrust { org_id, app_id: app, change: trust }: &ChangeTrust,
) -> Description<'_> {
    let audit = |action| audit(action, org_id, app);
    match trust {
        TrustChange::StartRotation(start) => {
            let approval = change(rotation(start, app.as_str()));
            client(
                EndsAccess,
                audit(Action::StartRotation),
                Role(Operation::ExportCredentials),
                approval,
            )
        }
        TrustChange::FinishRotation(generation) => {
            let approval =
                change(format!("finish the rotation of {app} to generation {generation}"));
            client(
                EndsAccess,
                audit(Action::FinishRotation),
                Role(Operation::ExportCredentials),
                approval,
            )
        }
        // This grants no more than issuing the devices new certificates would.
        TrustChange::Confirm(_) => {
            client(Grows, audit(Action::ConfirmDevices), Role(Operation::IssueCertificate), Never)
        }
        TrustChange::SetRenewalGrace(_) => {
            client(Grows, audit(Action::SetRenewalGrace), Role(Operation::UpdateFormation), Never)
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

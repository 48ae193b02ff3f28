//! The details that a request gives by itself. They are recorded even if it is rejected.

use super::{monitoring, recovery};
use crate::command::{
    ChangeAccess, ChangeClock, ChangeLifecycle, Command, Entitlement, LinkChange, MoveStep,
    StartJob,
};
use crate::record::{AuditDetail, DocumentAction};

pub(super) fn of(command: &Command) -> Vec<AuditDetail> {
    let key = |key| AuditDetail::new("public_key", key);
    let reason = |reason: &str| AuditDetail::new("reason", reason.trim());
    let detail = |name, value: String| AuditDetail::new(name, value);
    match command {
        Command::IssueCertificate(c) if matches!(c.entitlement, Entitlement::Unsigned(_)) => {
            vec![key(c.certificate.subject), AuditDetail::new("unsigned", true)]
        }
        Command::IssueCertificate(c) => vec![key(c.certificate.subject)],
        Command::RenewCertificate(c) => vec![key(c.certificate.subject)],
        Command::RequestEnrollment(c) => vec![key(c.subject)],
        Command::RevokeCertificate(c) => {
            let token = c.revokes_token.map(|revokes| {
                AuditDetail::new("revokes_token", if revokes { "true" } else { "false" })
            });
            c.subject.map(key).into_iter().chain([reason(&c.reason)]).chain(token).collect()
        }
        Command::DeleteFormation(c) if c.sends_deletions == Some(true) => {
            vec![AuditDetail::new("sends_deletions", "true")]
        }
        Command::DenyEnrollment(c) => vec![key(c.subject), reason(&c.reason)],
        Command::DiscardDeadLetters(c) => vec![reason(&c.reason)],
        Command::StartJob(StartJob::Verify(_)) => vec![AuditDetail::new("started", "verify")],
        Command::StartJob(StartJob::Backup) => vec![AuditDetail::new("started", "backup")],
        Command::StartJob(StartJob::VerifySink { sink_id, repair, .. }) => vec![
            AuditDetail::new("started", "verify_sink"),
            AuditDetail::new("sink", sink_id.as_str()),
            AuditDetail::new("repair", if *repair { "true" } else { "false" }),
        ],
        Command::ChangeLinks(c) => {
            let change = match c.change {
                LinkChange::SetBudget(Some(bytes)) => {
                    AuditDetail::new("hourly_budget_bytes", bytes)
                }
                LinkChange::SetBudget(None) => AuditDetail::new("hourly_budget_bytes", "none"),
                LinkChange::Check => AuditDetail::new("started", "check"),
                LinkChange::Dismiss => AuditDetail::new("dismissed", "outstanding documents"),
            };
            let names = monitoring::of_names(c.derived_names.as_deref());
            c.device.map(key).into_iter().chain([change]).chain(names).collect()
        }
        Command::ImportAudit(c) => vec![AuditDetail::new("entries", c.entries.len())],
        Command::ChangeAccess(change) => match &**change {
            ChangeAccess::Lifecycle(ChangeLifecycle::PutEntry(c)) => vec![
                AuditDetail::new("id", &c.id),
                AuditDetail::new("members_added", c.added.join(" ")),
                AuditDetail::new("members_removed", c.removed.join(" ")),
            ],
            _ => Vec::new(),
        },
        Command::CancelJob(c) => vec![AuditDetail::new("cancelled", c.index)],
        Command::SetPolicies(c) => {
            let policies =
                c.policies.iter().take(crate::record::POLICIES_MAX).map(ToString::to_string);
            let policies = policies.chain(c.policies.is_empty().then(|| "none".to_owned()));
            let defaults = c.peat_defaults.map(|is_on| detail("peat_defaults", is_on.to_string()));
            policies.map(|text| detail("policy", text)).chain(defaults).collect()
        }
        Command::ChangeDocument(c) => vec![match &c.action {
            DocumentAction::Erase => detail("document", "erased".to_owned()),
            DocumentAction::Resolve(None) => detail("resolved", "current".to_owned()),
            DocumentAction::Resolve(Some(heads)) => detail(
                "resolved",
                heads.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
            ),
        }],
        Command::SetApplicationKey(c) => {
            vec![detail(
                "application_key",
                if c.key.is_some() { "set" } else { "removed" }.to_owned(),
            )]
        }
        Command::SetSinkDecoding(c) => vec![
            detail("decode_records", c.decoding.records.to_string()),
            detail("decrypt", c.decoding.decrypt.to_string()),
        ],
        Command::SetAuditRetention(c) => {
            vec![detail(
                "audit_max_age_ms",
                c.max_age_ms.map_or_else(|| "none".to_owned(), |ms| ms.to_string()),
            )]
        }
        Command::ChangeCoverage(c) => {
            c.change.details().into_iter().map(|(name, value)| detail(name, value)).collect()
        }
        Command::ChangeFormationSettings(c) => of_settings(&c.changes),
        Command::ChangeSecuritySettings(c) => of_settings(&c.changes),
        Command::ChangeClock(ChangeClock::RecordJump(jump)) => {
            vec![AuditDetail::new("from", jump.from), AuditDetail::new("to", jump.to)]
        }
        Command::ChangeClock(ChangeClock::ForceReset) => {
            vec![detail("reset", "forced".to_owned())]
        }
        Command::SendDeletions(_) => vec![detail("deletions", "sent".to_owned())],
        Command::ChangeDirectory(c) => recovery::of_directory(&c.change),
        Command::ChangeTrust(c) => recovery::of_trust(&c.change),
        Command::ChangeRecovery(c) => recovery::of_recovery(c),
        Command::Relearn(c) => recovery::of_relearned(&c.signed),
        Command::CreateToken(c) if c.node_id.is_some() => {
            monitoring::of_names(Some(c.node_id.as_slice())).collect()
        }
        Command::ChangePresence(c) => monitoring::of_presence(c),
        Command::SetNotifier(c) => monitoring::of_notifier(c),
        Command::MoveOrganization(c) => match &c.step {
            MoveStep::Begin => vec![detail("move", "begun".to_owned())],
            MoveStep::Cancel => vec![detail("move", "canceled".to_owned())],
            MoveStep::HandOver { receipt, replaces } => vec![
                detail(
                    "move",
                    if *replaces { "handed over again" } else { "handed over" }.to_owned(),
                ),
                detail("receipt", receipt.clone()),
            ],
            MoveStep::Accept(_) => vec![detail("move", "accepted".to_owned())],
        },
        _ => Vec::new(),
    }
}

/// Returns the details of a change to settings that are stored by name.
fn of_settings(changes: &[(String, Option<String>)]) -> Vec<AuditDetail> {
    let detail = |(name, value): &(String, Option<String>)| {
        AuditDetail::new(name, value.as_deref().unwrap_or("default"))
    };
    changes.iter().map(detail).collect()
}

//! The details of a request's audit entry: what changed, why, and which key was certified.
//!
//! Details are hashed on every node, so their names and values are a stored format. Changing them requires
//! a new cluster version.

mod admission;
mod fields;
mod monitoring;
mod recovery;

use self::fields::{AuditedRecord, Fields};
use super::chain::set_mark;
use super::overlay::Overlay;
use super::version;
use super::work::truncated;
use crate::command::maintenance::ChangeClock;
use crate::command::{
    ChangeAccess, ChangeLifecycle, Command, Entitlement, Extension, LinkChange, MoveStep, Origin,
    StartJob,
};
use crate::description::{AuditName, OPERATION_DETAIL};
use crate::outcome::Outcome;
use crate::record::{AuditDetail, AuditMark, DocumentAction};
use crate::rejection::Verdict;
use crate::space::ReadError;
use crate::version_gates::{DESCRIPTIONS_FROM, IDENTITY_FROM};

/// The name of the detail that holds a formation's policy.
const POLICY: &str = "enrollment_policy";
/// Bytes of context kept before the first difference between two long strings.
const CONTEXT_BYTES: usize = 64;

/// The details captured before a request is applied.
pub(super) struct Draft {
    /// Details from the request itself. They are recorded even if the request is rejected.
    given: Vec<AuditDetail>,
    /// The request's target record, with its fields before the request is applied.
    watched: Option<(AuditedRecord, Fields)>,
    issues_certificate: bool,
}

impl Draft {
    /// Captures a request's details; `None` if the cluster version doesn't support details yet.
    pub(super) fn of(
        overlay: &Overlay<'_>,
        command: &Command,
        name: Option<AuditName>,
        origin: Option<&Origin>,
        reason: Option<String>,
    ) -> Result<Option<Self>, ReadError> {
        if let Command::ImportResource(import) = command {
            let draft = Self::of(overlay, &import.create, name, origin, reason)?;
            return Ok(draft.map(|draft| draft.imported(import)));
        }
        let version = version::current(overlay)?;
        if version < IDENTITY_FROM {
            return Ok(None);
        }
        let mut given = given(command);
        if version >= DESCRIPTIONS_FROM {
            given.splice(..0, name.map(|name| AuditDetail::new(OPERATION_DETAIL, name.word())));
            given.extend(recovery::chosen_secret(command));
        }
        given.extend(reason.map(|reason| AuditDetail::new("reason", reason)));
        given.extend(origin.and_then(|origin| origin.identity.person()).map(AuditDetail::actor_id));
        given.retain(|detail| !detail.value.is_empty());
        given.dedup();
        let watched = AuditedRecord::by(command)
            .map(|watched| watched.fields(overlay).map(|before| (watched, before)));
        let issues_certificate = matches!(command, Command::IssueCertificate(_));
        Ok(Some(Self { given, watched: watched.transpose()?, issues_certificate }))
    }

    /// Adds the details of an import to those of the command that it wraps.
    fn imported(mut self, import: &crate::command::ImportResource) -> Self {
        self.given.push(AuditDetail::new("imported", true));
        self.given.extend(import.created_at.map(|at| AuditDetail::new("original_created_at", at)));
        if let Some(usage) = import.usage {
            self.given.push(AuditDetail::new("original_uses", usage.uses));
            self.given.push(AuditDetail::new("original_revoked", usage.revoked));
        }
        self
    }

    /// Completes the details after the request at log index `index` is applied, calls `append` to write the
    /// entry, and sets a mark on the entry if later reads need to find it.
    pub(super) fn write(
        self,
        overlay: &mut Overlay<'_>,
        index: u64,
        verdict: &Verdict,
        append: impl FnOnce(&mut Overlay<'_>, Vec<AuditDetail>) -> Result<u64, ReadError>,
    ) -> Result<(), ReadError> {
        let mut details = self.given;
        if let Some((watched, before)) = self.watched {
            details.extend(differences(before, watched.fields(overlay)?));
        }
        let mut mark = None;
        match verdict {
            // A device that retries gets its existing certificate, which is not a new admission.
            Ok(Outcome::Certificate(certificate)) if certificate.serial == index => {
                details.extend(admission::terms(certificate));
                if self.issues_certificate {
                    details.extend(admission::grounds(overlay, certificate)?);
                    let admission = AuditMark::Admission(&certificate.app_id, &certificate.node_id);
                    mark = Some((&certificate.org_id, admission));
                }
            }
            Ok(Outcome::Revoked { certificate, others }) => {
                if let Some(revoked) = certificate {
                    details.retain(|detail| detail.name != "public_key");
                    details.push(AuditDetail::new("public_key", revoked.subject));
                }
                details.extend((*others > 0).then(|| AuditDetail::new("others_revoked", others)));
            }
            Ok(Outcome::Formation(formation))
                if details.iter().any(|detail| detail.name == POLICY) =>
            {
                mark = Some((&formation.org_id, AuditMark::Policy(&formation.app_id)));
            }
            Ok(Outcome::Offboarded(revoked)) => details.extend([
                AuditDetail::new("sessions", revoked.sessions),
                AuditDetail::new("api_tokens", revoked.api_tokens),
                AuditDetail::new("approvals", revoked.approvals),
            ]),
            Ok(Outcome::DeadLetters(count)) => details.push(AuditDetail::new("letters", count)),
            _ => {}
        }
        let number = append(overlay, details)?;
        mark.map_or(Ok(()), |(org, mark)| set_mark(overlay, Some(org), mark, number))
    }
}

fn given(command: &Command) -> Vec<AuditDetail> {
    let key = |key| AuditDetail::new("public_key", key);
    let reason = |reason: &str| AuditDetail::new("reason", reason.trim());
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
        Command::Extension(Extension::ChangeLinks(c)) => {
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
        Command::Extension(extension) => of_extension(extension),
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
        _ => Vec::new(),
    }
}

/// Returns the details of a request that was added after version 8.
fn of_extension(extension: &Extension) -> Vec<AuditDetail> {
    let detail = AuditDetail::new;
    match extension {
        Extension::SetPolicies(c) => {
            let policies =
                c.policies.iter().take(crate::record::POLICIES_MAX).map(ToString::to_string);
            let policies = policies.chain(c.policies.is_empty().then(|| "none".to_owned()));
            let defaults = c.peat_defaults.map(|is_on| detail("peat_defaults", is_on.to_string()));
            policies.map(|text| detail("policy", text)).chain(defaults).collect()
        }
        Extension::ChangeDocument(c) => vec![match &c.action {
            DocumentAction::Erase => detail("document", "erased".to_owned()),
            DocumentAction::Resolve(None) => detail("resolved", "current".to_owned()),
            DocumentAction::Resolve(Some(heads)) => detail(
                "resolved",
                heads.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
            ),
        }],
        Extension::SetApplicationKey(c) => {
            vec![detail(
                "application_key",
                if c.key.is_some() { "set" } else { "removed" }.to_owned(),
            )]
        }
        Extension::SetSinkDecoding(c) => vec![
            detail("decode_records", c.decoding.records.to_string()),
            detail("decrypt", c.decoding.decrypt.to_string()),
        ],
        Extension::SetAuditRetention(c) => {
            vec![detail(
                "audit_max_age_ms",
                c.max_age_ms.map_or_else(|| "none".to_owned(), |ms| ms.to_string()),
            )]
        }
        Extension::ChangeCoverage(c) => {
            c.change.details().into_iter().map(|(name, value)| detail(name, value)).collect()
        }
        Extension::ChangeFormationSettings(c) => of_settings(&c.changes),
        Extension::ChangeSecuritySettings(c) => of_settings(&c.changes),
        Extension::ChangeClock(ChangeClock::RecordJump(jump)) => {
            vec![AuditDetail::new("from", jump.from), AuditDetail::new("to", jump.to)]
        }
        Extension::ChangeClock(ChangeClock::ForceReset) => {
            vec![detail("reset", "forced".to_owned())]
        }
        Extension::SendDeletions(_) => vec![detail("deletions", "sent".to_owned())],
        Extension::ChangeDirectory(c) => recovery::of_directory(&c.change),
        Extension::ChangeTrust(c) => recovery::of_trust(&c.change),
        Extension::ChangeRecovery(c) => recovery::of_recovery(c),
        Extension::Relearn(c) => recovery::of_relearned(&c.signed),
        Extension::ChangePresence(c) => monitoring::of_presence(c),
        Extension::SetNotifier(c) => monitoring::of_notifier(c),
        Extension::MoveOrganization(c) => match &c.step {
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
        Extension::ChangeLinks(_)
        | Extension::ChangeClock(_)
        | Extension::ContinueDeletion(_)
        | Extension::RecordUptime(_)
        | Extension::ConfirmStop(_)
        | Extension::ReportPresence(_)
        | Extension::ReportNotifier(_)
        | Extension::TrimPastVersions(_)
        | Extension::ReportCoverage(_)
        | Extension::ReportLinks(_)
        | Extension::ContinueErasure(_)
        | Extension::TrimAudit(_) => Vec::new(),
    }
}

/// Returns the details of a change to settings that are stored by name.
fn of_settings(changes: &[(String, Option<String>)]) -> Vec<AuditDetail> {
    let detail = |(name, value): &(String, Option<String>)| {
        AuditDetail::new(name, value.as_deref().unwrap_or("default"))
    };
    changes.iter().map(detail).collect()
}

/// Returns a created record's non-empty fields, a deleted record's former fields, or the fields that changed.
fn differences(before: Fields, mut after: Fields) -> Vec<AuditDetail> {
    if before.is_empty() {
        after.retain(|(_, value)| !value.is_empty());
        return after.into_iter().map(|(name, value)| AuditDetail::new(name, value)).collect();
    }
    after.resize(before.len(), Default::default());
    let changed = before.into_iter().zip(after).filter(|(before, after)| before.1 != after.1);
    changed.map(|((name, before), (_, value))| change(name, before, value)).collect()
}

/// Describes a changed field. Values that are too long for an entry start shortly before their first
/// difference.
fn change(name: &str, mut before: String, mut value: String) -> AuditDetail {
    if truncated(&before) != before || truncated(&value) != value {
        let equal = before.bytes().zip(value.bytes()).take_while(|(old, new)| old == new).count();
        let start = value.floor_char_boundary(equal.saturating_sub(CONTEXT_BYTES));
        if start > 0 {
            before.replace_range(..start, "…");
            value.replace_range(..start, "…");
        }
    }
    AuditDetail { name: name.to_owned(), value, before: Some(before) }
}

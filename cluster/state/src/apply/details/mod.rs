//! The details of a request's audit entry: what changed, why, and which key was certified.
//!
//! Details are hashed on every node, so their names and values are a stored format. Changing them requires
//! a new cluster version.

mod admission;
mod fields;
mod given;
mod monitoring;
mod recovery;

use self::fields::{AuditedRecord, Fields};
use super::chain::set_mark;
use super::overlay::Overlay;
use super::version;
use super::work::truncated;
use crate::command::{Command, Origin};
use crate::outcome::Outcome;
use crate::record::AuditAction;
use crate::record::{AuditDetail, AuditMark};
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
        operation: AuditAction,
        origin: Option<&Origin>,
        reason: Option<String>,
    ) -> Result<Option<Self>, ReadError> {
        if let Command::ImportResource(import) = command {
            let draft = Self::of(overlay, &import.create, operation, origin, reason)?;
            return Ok(draft.map(|draft| draft.imported(import)));
        }
        let version = version::current(overlay)?;
        if version < IDENTITY_FROM {
            return Ok(None);
        }
        let mut given = given::of(command);
        if version >= DESCRIPTIONS_FROM {
            given.splice(..0, operation.detail());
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

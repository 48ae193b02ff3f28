//! Recognizes the operation of an entry from before cluster version 10 by its details, so that a search doesn't silently
//! miss it. These entries never change.

use super::{AuditAction, AuditDetail};
use crate::audit_text::AuditTarget;

pub(super) fn recognize(
    action: AuditAction,
    target: &str,
    details: &[AuditDetail],
) -> Option<AuditAction> {
    use AuditAction::*;
    let by_note = match (action, AuditTarget::parse(target).note) {
        (ChangeScim, Some("new token")) => Some(IssueScimToken),
        (ChangeScim, Some("off")) => Some(DisableScim),
        (ChangeScim, Some("trust")) => Some(SetScimTrust),
        (UpdateProvider, Some(_)) => Some(RefreshProviderMetadata),
        _ => None,
    };
    let by_detail = details.iter().find_map(|detail| {
        Some(match (action, detail.name.as_str(), detail.value.as_str()) {
            (UpdateOrganization, "history_age_ms" | "history_bytes", _) => SetHistoryRetention,
            (_, "audit_max_age_ms", _) => SetAuditRetention,
            (_, "notifier", "deleted") => DeleteNotifier,
            (_, "heartbeat_interval_ms", _) => SetNotifier,
            (_, "move", "begun") => StartMove,
            (_, "move", "canceled") => CancelMove,
            (_, "move", "accepted") => AcceptOrganization,
            (_, "move", _) => HandOverOrganization,
            (UpdateFormation, "status", "suspended") => SuspendFormation,
            (UpdateFormation, "status", "active") => ResumeFormation,
            (_, "hourly_budget_bytes", _) => SetLinkBudget,
            (UpdateFormation, "started", _) => CheckDevices,
            (UpdateFormation, "dismissed", _) => DismissOutstandingDocuments,
            (_, "contact_interval_ms" | "muted_for_ms" | "retired" | "heartbeat_collection", _) => {
                ChangePresenceSettings
            }
            (UpdateFormation, "policy", _) => SetPolicies,
            (_, "application_key", "set") => SetApplicationKey,
            (_, "application_key", _) => RemoveApplicationKey,
            (UpdateFormation, "document", "erased") => EraseDocument,
            (UpdateFormation, "resolved", _) => ResolveDivergence,
            (_, "rotation", "finished") => FinishRotation,
            (_, "rotation", _) => StartRotation,
            (_, "renewal_grace_ms", _) => SetRenewalGrace,
            (IssueCertificate, "relearned", _) => RelearnCertificate,
            (RevokeCertificate, "relearned", _) => RelearnRevocation,
            (DeleteFormation, "deletions", _) => SendDeletions,
            (UpdateSink, "enabled", "false") => PauseSink,
            (UpdateSink, "enabled", "true") => ResumeSink,
            (_, "decode_records", _) => SetSinkDecoding,
            (_, "backfill", "dismissed") => DismissSinkGaps,
            (_, "backfill", _) => BackfillSink,
            (UpdateSink, "repair", _) => DecideRepair,
            (ChangeJob, "started", _) => StartJob,
            (ChangeJob, "cancelled", _) => CancelJob,
            (ChangeForwarding, "destination", "") => StopForwarding,
            _ => return None,
        })
    });
    by_note.or(by_detail)
}

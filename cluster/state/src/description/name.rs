//! The true names of operations that the audit log stores under a more general action.

use crate::audit_text::AuditTarget;
use crate::ids::OrgId;
use crate::record::{AuditAction, AuditEntry};

/// The detail that holds an entry's [`AuditName`]. Since cluster version 10.
pub const OPERATION_DETAIL: &str = "operation";

macro_rules! names {
    ($($name:ident = $word:literal,)*) => {
        /// The true name of an audited operation. [`AuditAction`] can't grow, because released consumers validate it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "each name says what was done")]
        pub enum AuditName { $($name,)* }

        impl AuditName {
            /// All names.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name as entries store it.
            pub const fn word(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }
        }
    };
}

names! {
    SetHistoryRetention = "set_history_retention",
    SetAuditRetention = "set_audit_retention",
    ChangeSecuritySettings = "change_security_settings",
    RecordClockJump = "record_clock_jump",
    ConfirmClock = "confirm_clock",
    ResetClock = "reset_clock",
    ReplayRecord = "replay_recovery_record",
    FinishReplay = "finish_replay",
    AdoptLog = "adopt_recovery_log",
    ForceRelease = "force_release",
    SetNotifier = "set_notifier",
    DeleteNotifier = "delete_notifier",
    TestNotifier = "test_notifier",
    StartMove = "start_move",
    CancelMove = "cancel_move",
    HandOverOrganization = "hand_over_organization",
    AcceptOrganization = "accept_organization",
    SuspendFormation = "suspend_formation",
    ResumeFormation = "resume_formation",
    ChangeFormationSettings = "change_formation_settings",
    SetLinkBudget = "set_link_budget",
    CheckDevices = "check_devices",
    DismissOutstandingDocuments = "dismiss_outstanding_documents",
    ChangePresenceSettings = "change_presence_settings",
    ChangeDeviceKeys = "change_device_keys",
    SetPolicies = "set_policies",
    SetApplicationKey = "set_application_key",
    RemoveApplicationKey = "remove_application_key",
    EraseDocument = "erase_document",
    ResolveDivergence = "resolve_divergence",
    PublishWithheldVersion = "publish_withheld_version",
    StartRotation = "start_rotation",
    FinishRotation = "finish_rotation",
    ConfirmDevices = "confirm_devices",
    SetRenewalGrace = "set_renewal_grace",
    RelearnCertificate = "relearn_certificate",
    RelearnRevocation = "relearn_revocation",
    SendDeletions = "send_deletions",
    PauseSink = "pause_sink",
    ResumeSink = "resume_sink",
    SetSinkDecoding = "set_sink_decoding",
    BackfillSink = "backfill_sink",
    DismissSinkGaps = "dismiss_sink_gaps",
    DecideRepair = "decide_repair",
    StartJob = "start_job",
    CancelJob = "cancel_job",
    StopForwarding = "stop_forwarding",
    RefreshProviderMetadata = "refresh_provider_metadata",
    SuspendPerson = "suspend_person",
    IssueScimToken = "issue_scim_token",
    DisableScim = "disable_scim",
    SetScimTrust = "set_scim_trust",
}

impl AuditName {
    /// Returns the name that has this word.
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|name| name.word() == word)
    }
}

/// Returns the action under which a change to an organization's or the platform's own settings is stored.
pub(crate) fn of_owner(owner: Option<&OrgId>) -> AuditAction {
    owner.map_or(AuditAction::UpdateSettings, |_| AuditAction::UpdateOrganization)
}

impl AuditEntry {
    /// Returns the entry's true name, if its action is a more general one.
    pub fn true_name(&self) -> Option<AuditName> {
        self.detail(OPERATION_DETAIL).map_or_else(|| before_version_10(self), AuditName::parse)
    }
}

/// Recognizes an older entry by its details, so that a search doesn't silently miss it. These entries never change.
fn before_version_10(entry: &AuditEntry) -> Option<AuditName> {
    use AuditAction as Action;
    use AuditName::*;
    let by_note = match (entry.action, AuditTarget::parse(&entry.target).note) {
        (Action::ChangeScim, Some("new token")) => Some(IssueScimToken),
        (Action::ChangeScim, Some("off")) => Some(DisableScim),
        (Action::ChangeScim, Some("trust")) => Some(SetScimTrust),
        (Action::UpdateProvider, Some(_)) => Some(RefreshProviderMetadata),
        _ => None,
    };
    let by_detail = entry.details.iter().flatten().find_map(|detail| {
        Some(match (entry.action, detail.name.as_str(), detail.value.as_str()) {
            (Action::UpdateOrganization, "history_age_ms" | "history_bytes", _) => {
                SetHistoryRetention
            }
            (_, "audit_max_age_ms", _) => SetAuditRetention,
            (_, "notifier", "deleted") => DeleteNotifier,
            (_, "heartbeat_interval_ms", _) => SetNotifier,
            (_, "move", "begun") => StartMove,
            (_, "move", "canceled") => CancelMove,
            (_, "move", "accepted") => AcceptOrganization,
            (_, "move", _) => HandOverOrganization,
            (Action::UpdateFormation, "status", "suspended") => SuspendFormation,
            (Action::UpdateFormation, "status", "active") => ResumeFormation,
            (_, "hourly_budget_bytes", _) => SetLinkBudget,
            (Action::UpdateFormation, "started", _) => CheckDevices,
            (Action::UpdateFormation, "dismissed", _) => DismissOutstandingDocuments,
            (_, "contact_interval_ms" | "muted_for_ms" | "retired" | "heartbeat_collection", _) => {
                ChangePresenceSettings
            }
            (Action::UpdateFormation, "policy", _) => SetPolicies,
            (_, "application_key", "set") => SetApplicationKey,
            (_, "application_key", _) => RemoveApplicationKey,
            (Action::UpdateFormation, "document", "erased") => EraseDocument,
            (Action::UpdateFormation, "resolved", _) => ResolveDivergence,
            (_, "rotation", "finished") => FinishRotation,
            (_, "rotation", _) => StartRotation,
            (_, "renewal_grace_ms", _) => SetRenewalGrace,
            (Action::IssueCertificate, "relearned", _) => RelearnCertificate,
            (Action::RevokeCertificate, "relearned", _) => RelearnRevocation,
            (Action::DeleteFormation, "deletions", _) => SendDeletions,
            (Action::UpdateSink, "enabled", "false") => PauseSink,
            (Action::UpdateSink, "enabled", "true") => ResumeSink,
            (_, "decode_records", _) => SetSinkDecoding,
            (_, "backfill", "dismissed") => DismissSinkGaps,
            (_, "backfill", _) => BackfillSink,
            (Action::UpdateSink, "repair", _) => DecideRepair,
            (Action::ChangeJob, "started", _) => StartJob,
            (Action::ChangeJob, "cancelled", _) => CancelJob,
            (Action::ChangeForwarding, "destination", "") => StopForwarding,
            _ => return None,
        })
    });
    by_note.or(by_detail)
}

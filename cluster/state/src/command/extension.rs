//! The commands that were added after version 8. They are stored under one tag of [`Command`].

use minicbor::{Decode, Encode};

use super::formation_settings::ChangeFormationSettings;
use super::maintenance::{ChangeClock, ContinueDeletion};
use super::recovery::{ChangeRecovery, RecordUptime};
use super::security_settings::ChangeSecuritySettings;
use super::{
    ChangeCoverage, ChangeDirectory, ChangeDocument, ChangeLinks, ChangePresence, ChangeTrust,
    Command, ConfirmStop, ContinueErasure, CoverageUpdate, MoveOrganization, NotifierUpdate,
    Relearn, ReportCoverage, ReportLinks, ReportNotifier, ReportPresence, SendDeletions,
    SetApplicationKey, SetAuditRetention, SetNotifier, SetPolicies, SetSinkDecoding, TrimAudit,
    TrimPastVersions, TrustChange,
};
use crate::record::Opening;
use crate::version_gates::{
    CLOCK_GAPS_FROM, CLOCK_JUMPS_FROM, COVERAGE_FROM, DELETION_STEPS_FROM, DELIVERY_PERIODS_FROM,
    DEVICE_KEYS_FROM, DEVICE_NAMES_FROM, ERASURE_RECORDS_FROM, FORMATION_SETTINGS_FROM, LINKS_FROM,
    POLICIES_FROM, POSITION_FIELDS_FROM, PRESENCE_FROM, PROBLEM_ENDINGS_FROM, RECOVERY_FROM,
    RECOVERY_LOG_FROM, RETENTION_FROM, SAFE_DEFAULTS_FROM, SECURITY_SETTINGS_FROM, UPTIME_FROM,
};

/// The content of [`Command::Extension`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant's struct says what it does")]
pub enum Extension {
    // Client requests.
    #[n(0)]
    ChangeLinks(#[n(0)] ChangeLinks),
    #[n(2)]
    SetPolicies(#[n(0)] SetPolicies),
    #[n(3)]
    ChangeDocument(#[n(0)] ChangeDocument),
    #[n(4)]
    SetApplicationKey(#[n(0)] SetApplicationKey),
    #[n(5)]
    SetSinkDecoding(#[n(0)] SetSinkDecoding),
    #[n(6)]
    SetAuditRetention(#[n(0)] SetAuditRetention),
    #[n(9)]
    ChangeCoverage(#[n(0)] ChangeCoverage),
    #[n(10)]
    SendDeletions(#[n(0)] SendDeletions),
    #[n(12)]
    ChangeDirectory(#[n(0)] ChangeDirectory),
    #[n(13)]
    ChangeTrust(#[n(0)] ChangeTrust),
    #[n(14)]
    Relearn(#[n(0)] Relearn),
    #[n(15)]
    ChangePresence(#[n(0)] ChangePresence),
    #[n(17)]
    SetNotifier(#[n(0)] SetNotifier),
    #[n(20)]
    MoveOrganization(#[n(0)] MoveOrganization),
    #[n(22)]
    ChangeFormationSettings(#[n(0)] ChangeFormationSettings),
    #[n(23)]
    ChangeClock(#[n(0)] ChangeClock),
    #[n(25)]
    ChangeRecovery(#[n(0)] ChangeRecovery),
    #[n(27)]
    ChangeSecuritySettings(#[n(0)] ChangeSecuritySettings),
    // Leader-only commands.
    #[n(1)]
    ReportLinks(#[n(0)] ReportLinks),
    #[n(7)]
    ContinueErasure(#[n(0)] ContinueErasure),
    #[n(8)]
    TrimAudit(#[n(0)] TrimAudit),
    #[n(11)]
    ReportCoverage(#[n(0)] ReportCoverage),
    #[n(16)]
    ReportPresence(#[n(0)] ReportPresence),
    #[n(18)]
    ReportNotifier(#[n(0)] ReportNotifier),
    #[n(19)]
    TrimPastVersions(#[n(0)] TrimPastVersions),
    #[n(21)]
    ConfirmStop(#[n(0)] ConfirmStop),
    #[n(24)]
    ContinueDeletion(#[n(0)] ContinueDeletion),
    #[n(26)]
    RecordUptime(#[n(0)] RecordUptime),
}

impl Extension {
    pub(super) fn minimum_version(&self) -> u16 {
        match self {
            Self::ChangeClock(ChangeClock::ForceReset) => CLOCK_GAPS_FROM,
            Self::ChangeClock(_) => CLOCK_JUMPS_FROM,
            Self::ChangeRecovery(change) => change.minimum_version(),
            Self::ChangeTrust(ChangeTrust { change: TrustChange::Confirm(_), .. }) => {
                RECOVERY_LOG_FROM
            }
            Self::ChangeDocument(ChangeDocument { terms: Some(_), .. }) => ERASURE_RECORDS_FROM,
            Self::ChangeSecuritySettings(ChangeSecuritySettings {
                encrypted_keys: Some(_),
                ..
            }) => SAFE_DEFAULTS_FROM,
            Self::ChangeSecuritySettings(_) => SECURITY_SETTINGS_FROM,
            Self::RecordUptime(_) => UPTIME_FROM,
            Self::SetPolicies(SetPolicies { peat_defaults: Some(_), .. }) => SAFE_DEFAULTS_FROM,
            Self::SetPolicies(SetPolicies { policies, .. })
                if policies
                    .iter()
                    .any(|one| one.latitude_field.is_some() || one.longitude_field.is_some()) =>
            {
                POSITION_FIELDS_FROM
            }
            Self::TrimPastVersions(TrimPastVersions { before: Some(_), .. }) => RETENTION_FROM,
            Self::ChangePresence(ChangePresence { derived_names: Some(_), .. })
            | Self::ChangeLinks(ChangeLinks { derived_names: Some(_), .. }) => DEVICE_NAMES_FROM,
            Self::ChangePresence(change) if change.changes_keys() => DEVICE_KEYS_FROM,
            Self::ContinueDeletion(_) => DELETION_STEPS_FROM,
            Self::ChangeFormationSettings(_) => FORMATION_SETTINGS_FROM,
            Self::ReportNotifier(ReportNotifier {
                update: NotifierUpdate::Queue(problems),
                ..
            }) if problems.iter().any(|one| one.link.is_some() || one.ending.is_some()) => {
                PROBLEM_ENDINGS_FROM
            }
            Self::ChangeLinks(_) | Self::ReportLinks(_) => LINKS_FROM,
            Self::ChangeDirectory(_)
            | Self::ChangeTrust(_)
            | Self::Relearn(_)
            | Self::MoveOrganization(_)
            | Self::ConfirmStop(_) => RECOVERY_FROM,
            Self::ReportCoverage(ReportCoverage {
                update:
                    CoverageUpdate::Withheld(_)
                    | CoverageUpdate::Opened(Opening { location: Some(_), .. }),
                ..
            }) => DELIVERY_PERIODS_FROM,
            Self::ChangeCoverage(_) | Self::SendDeletions(_) | Self::ReportCoverage(_) => {
                COVERAGE_FROM
            }
            Self::ChangePresence(_)
            | Self::ReportPresence(_)
            | Self::SetNotifier(_)
            | Self::ReportNotifier(_) => PRESENCE_FROM,
            Self::SetPolicies(_)
            | Self::TrimPastVersions(_)
            | Self::ChangeDocument(_)
            | Self::SetApplicationKey(_)
            | Self::SetSinkDecoding(_)
            | Self::SetAuditRetention(_)
            | Self::ContinueErasure(_)
            | Self::TrimAudit(_) => POLICIES_FROM,
        }
    }
}

impl From<Extension> for Command {
    fn from(extension: Extension) -> Self {
        Self::Extension(extension)
    }
}

//! What an audit entry says was done, and how that is stored.
//!
//! Released consumers validate an entry's action, so the list of stored codes can't grow. A newer action is stored as
//! the code of a more general one, with its own word in the detail `operation`. The entry's hash covers that form.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use serde::{Serialize, Serializer};

use super::AuditDetail;
use crate::ids::OrgId;

/// How an action is stored.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    /// With this code.
    Code(u8),
    /// Under this action, which has a code.
    Under(AuditAction),
    /// Under `UpdateOrganization` or `UpdateSettings`, depending on whose setting it changes.
    UnderOwner,
}

macro_rules! actions {
    ($($(#[$doc:meta])* $name:ident = $word:literal, $form:expr;)*) => {
        /// An audited operation.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "most names say what was done")]
        pub enum AuditAction { $($(#[$doc])* $name,)* }

        impl AuditAction {
            /// All actions.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the action's name in the API.
            pub const fn word(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }

            const fn form(self) -> Form {
                use AuditAction::*;
                use Form::*;
                match self { $($name => $form,)* }
            }
        }
    };
}

actions! {
    /// The cluster was initialized.
    InitializeCluster = "initialize_cluster", Code(0);
    /// A node became leader and claimed its epoch.
    ClaimEpoch = "claim_epoch", Code(1);
    /// An organization was created.
    CreateOrganization = "create_organization", Code(2);
    /// An organization was changed.
    UpdateOrganization = "update_organization", Code(3);
    /// An organization was deleted with all its resources.
    DeleteOrganization = "delete_organization", Code(4);
    /// A formation was created with its genesis.
    CreateFormation = "create_formation", Code(5);
    /// A formation was changed, suspended or resumed.
    UpdateFormation = "update_formation", Code(6);
    /// A formation was deleted.
    DeleteFormation = "delete_formation", Code(7);
    /// A sink was created.
    CreateSink = "create_sink", Code(8);
    /// A sink was changed.
    UpdateSink = "update_sink", Code(9);
    /// A sink was deleted.
    DeleteSink = "delete_sink", Code(10);
    /// A cluster setting was changed.
    UpdateSettings = "update_settings", Code(11);
    /// Requests were rejected before they became commands; aggregated per source and minute.
    Rejected = "refused", Code(12);
    /// The cluster's version was raised.
    RaiseVersion = "raise_version", Code(13);
    /// A mesh node's key was certified.
    IssueCertificate = "issue_certificate", Code(14);
    /// A certificate was renewed at its holder's request.
    RenewCertificate = "renew_certificate", Code(15);
    /// A certificate and its key were revoked.
    RevokeCertificate = "revoke_certificate", Code(16);
    /// A certificate was revoked with all certificates that its holder had signed.
    EjectNode = "eject_node", Code(17);
    /// An enrollment token was created.
    CreateToken = "create_token", Code(18);
    /// An enrollment token was revoked.
    RevokeToken = "revoke_token", Code(19);
    /// An enrollment token was deleted.
    DeleteToken = "delete_token", Code(21);
    /// An admission rule was added.
    CreateRule = "create_rule", Code(64);
    /// An admission rule's definition was replaced.
    ReplaceRule = "replace_rule", Code(65);
    /// An admission rule was deleted.
    DeleteRule = "delete_rule", Code(66);
    /// A mesh node requested enrollment.
    RequestEnrollment = "request_enrollment", Code(22);
    /// An operator denied a mesh node's request.
    DenyEnrollment = "deny_enrollment", Code(23);
    /// An operator reverted a denial.
    ReopenEnrollment = "reopen_enrollment", Code(80);
    /// A node became a learner.
    AddMember = "add_member", Code(24);
    /// A learner was promoted to voter.
    PromoteMember = "promote_member", Code(25);
    /// A member was permanently removed.
    RemoveMember = "remove_member", Code(26);
    /// A member's address or name was updated.
    UpdateMember = "update_member", Code(27);
    /// A new leader completed a membership change that a previous leader started.
    FinishMembership = "finish_membership", Code(28);
    /// Leadership was transferred.
    TransferLeadership = "transfer_leadership", Code(29);
    /// The cluster was created from another cluster's state, by a restore or a recovery.
    RestoreCluster = "restore_cluster", Code(20);
    /// A node reported which keys it can use.
    ReportKeys = "report_keys", Code(30);
    /// The cluster switched to another encryption key or key version and started rewrapping its secrets.
    BeginRewrap = "begin_rewrap", Code(31);
    /// No secret is encrypted with an older key anymore.
    FinishRewrap = "finish_rewrap", Code(32);
    /// A mesh's credentials were exported.
    ExportCredentials = "export_credentials", Code(33);
    /// A document's content or history was read.
    ReadDocument = "read_document", Code(72);
    /// The journal was read or followed.
    ReadJournal = "read_journal", Code(73);
    /// A dead letter's event was read.
    ReadDeadLetter = "read_letter", Code(74);
    /// A test event was sent to a destination.
    TestSink = "test_sink", Code(75);
    /// An audit chain was exported.
    ExportAudit = "export_audit", Code(76);
    /// The chain was signed; the details are a [`super::Checkpoint`].
    Checkpoint = "checkpoint", Code(77);
    /// Forwarding of an audit chain was configured or disabled.
    ChangeForwarding = "change_forwarding", Code(78);
    /// A job was started or canceled.
    ChangeJob = "change_job", Code(79);
    /// A restored cluster began to deliver and to observe meshes.
    ReleaseCluster = "release_cluster", Code(34);
    /// Rejected events were scheduled for redelivery.
    RedriveDeadLetters = "redrive_letters", Code(35);
    /// Rejected events were discarded; the target ends with the reason.
    DiscardDeadLetters = "discard_letters", Code(36);
    /// A sink's cursor was moved; the target ends with the new position.
    SeekSink = "seek_sink", Code(37);
    /// The leader suspended or disabled a sink; the target ends with the cause.
    HaltSink = "halt_sink", Code(38);
    /// The leader rewound a sink because its destination lost data; the target ends with the reason.
    RepairSink = "repair_sink", Code(81);
    /// Audit entries of the single-node gateway were imported. They precede this entry.
    ImportAudit = "import_audit", Code(170);
    /// The single-node gateway decided an enrollment. The entry has the original time.
    ImportedEnrollment = "imported_enrollment", Code(171);
    /// The full state was saved. Used only in searches: the entry is stored as [`Self::Rejected`] with the result
    /// `done`, which every cluster version supports.
    SaveSnapshot = "save_snapshot", Code(82);
    /// An identity provider was added.
    CreateProvider = "create_provider", Code(40);
    /// An identity provider was changed.
    UpdateProvider = "update_provider", Code(41);
    /// An identity provider was deleted with its bindings and sessions.
    DeleteProvider = "delete_provider", Code(42);
    /// A role was granted to a user or group.
    GrantRole = "grant_role", Code(43);
    /// A role was revoked from a user or group.
    WithdrawRole = "withdraw_role", Code(44);
    /// An API token was created.
    CreateApiToken = "create_api_token", Code(45);
    /// An API token's secret was rotated.
    RotateApiToken = "rotate_api_token", Code(46);
    /// An API token was deleted.
    DeleteApiToken = "delete_api_token", Code(47);
    /// A session was created.
    SignIn = "sign_in", Code(48);
    /// Sessions were revoked.
    SignOut = "sign_out", Code(49);
    /// The two-person rule was enabled or disabled.
    SetTwoPersonRule = "set_two_person_rule", Code(50);
    /// A second person's approval was requested.
    RequestApproval = "request_approval", Code(51);
    /// A second person approved an action.
    Approve = "approve", Code(52);
    /// An approval request was withdrawn or denied.
    DeleteApproval = "delete_approval", Code(53);
    /// A person's sessions, API tokens and approvals were revoked.
    OffboardPerson = "offboard_person", Code(100);
    /// A provider's SCIM token was issued, or its SCIM directory was deleted.
    ChangeScim = "change_scim", Code(101);
    /// A user or group was created or changed through SCIM.
    Provision = "provision", Code(102);
    /// A user was deactivated, or a user or group was deleted, through SCIM.
    Deprovision = "deprovision", Code(103);
    /// Dead letters of the NATS ingress were queued again.
    ReplayCommands = "replay_commands", Code(140);
    /// Dead letters of the NATS ingress were discarded.
    DiscardCommands = "discard_commands", Code(141);
    /// The sessions and cached keys of identity providers were dropped.
    RefreshProviders = "refresh_providers", Code(142);

    SetHistoryRetention = "set_history_retention", Under(UpdateOrganization);
    SetAuditRetention = "set_audit_retention", UnderOwner;
    ChangeSecuritySettings = "change_security_settings", Under(UpdateSettings);
    RecordClockJump = "record_clock_jump", Under(UpdateSettings);
    ConfirmClock = "confirm_clock", Under(UpdateSettings);
    ResetClock = "reset_clock", Under(UpdateSettings);
    ReplayRecord = "replay_recovery_record", Under(UpdateFormation);
    ReplayReissue = "replay_recovery_record", Under(IssueCertificate);
    ReplayRevocation = "replay_recovery_record", Under(RevokeCertificate);
    ReplayWithdrawal = "replay_recovery_record", Under(WithdrawRole);
    ReplayOffboarding = "replay_recovery_record", Under(OffboardPerson);
    FinishReplay = "finish_replay", Under(UpdateSettings);
    AdoptLog = "adopt_recovery_log", Under(UpdateSettings);
    ForceRelease = "force_release", Under(UpdateSettings);
    SetNotifier = "set_notifier", UnderOwner;
    DeleteNotifier = "delete_notifier", UnderOwner;
    TestNotifier = "test_notifier", Under(TestSink);
    StartMove = "start_move", Under(UpdateOrganization);
    CancelMove = "cancel_move", Under(UpdateOrganization);
    HandOverOrganization = "hand_over_organization", Under(UpdateOrganization);
    AcceptOrganization = "accept_organization", Under(UpdateOrganization);
    SuspendFormation = "suspend_formation", Under(UpdateFormation);
    ResumeFormation = "resume_formation", Under(UpdateFormation);
    ChangeFormationSettings = "change_formation_settings", Under(UpdateFormation);
    SetLinkBudget = "set_link_budget", Under(UpdateFormation);
    CheckDevices = "check_devices", Under(UpdateFormation);
    DismissOutstandingDocuments = "dismiss_outstanding_documents", Under(UpdateFormation);
    ChangePresenceSettings = "change_presence_settings", Under(UpdateFormation);
    ChangeInventory = "change_inventory", Under(UpdateFormation);
    ChangeDeviceKeys = "change_device_keys", Under(UpdateFormation);
    SetPolicies = "set_policies", Under(UpdateFormation);
    SetApplicationKey = "set_application_key", Under(UpdateFormation);
    RemoveApplicationKey = "remove_application_key", Under(UpdateFormation);
    EraseDocument = "erase_document", Under(UpdateFormation);
    ResolveDivergence = "resolve_divergence", Under(UpdateFormation);
    PublishWithheldVersion = "publish_withheld_version", Under(UpdateFormation);
    StartRotation = "start_rotation", Under(UpdateFormation);
    FinishRotation = "finish_rotation", Under(UpdateFormation);
    ConfirmDevices = "confirm_devices", Under(UpdateFormation);
    SetRenewalGrace = "set_renewal_grace", Under(UpdateFormation);
    RelearnCertificate = "relearn_certificate", Under(IssueCertificate);
    RelearnRevocation = "relearn_revocation", Under(RevokeCertificate);
    SendDeletions = "send_deletions", Under(DeleteFormation);
    PauseSink = "pause_sink", Under(UpdateSink);
    ResumeSink = "resume_sink", Under(UpdateSink);
    SetSinkDecoding = "set_sink_decoding", Under(UpdateSink);
    BackfillSink = "backfill_sink", Under(UpdateSink);
    DismissSinkGaps = "dismiss_sink_gaps", Under(UpdateSink);
    DecideRepair = "decide_repair", Under(UpdateSink);
    StartJob = "start_job", Under(ChangeJob);
    CancelJob = "cancel_job", Under(ChangeJob);
    StopForwarding = "stop_forwarding", Under(ChangeForwarding);
    RefreshProviderMetadata = "refresh_provider_metadata", Under(UpdateProvider);
    SuspendPerson = "suspend_person", Under(SignOut);
    IssueScimToken = "issue_scim_token", Under(ChangeScim);
    DisableScim = "disable_scim", Under(ChangeScim);
    SetScimTrust = "set_scim_trust", Under(ChangeScim);
}

impl AuditAction {
    /// Returns the first action that has this word.
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|action| action.word() == word)
    }

    /// Returns the action that has this code.
    pub fn from_code(code: u8) -> Option<Self> {
        Self::ALL.iter().copied().find(|action| action.form() == Form::Code(code))
    }

    /// Returns the code under which the action is stored in the cluster's chain.
    pub fn code(self) -> u8 {
        match self.form() {
            Form::Code(code) => code,
            Form::Under(_) | Form::UnderOwner => self.stored_under(None).code(),
        }
    }

    /// Returns the action that an entry stores, if the target belongs to `owner`.
    pub fn stored_under(self, owner: Option<&OrgId>) -> Self {
        match self.form() {
            Form::Code(_) => self,
            Form::Under(general) => general,
            Form::UnderOwner => owner.map_or(Self::UpdateSettings, |_| Self::UpdateOrganization),
        }
    }

    /// Returns the detail that names the action, if it has no code of its own.
    pub fn detail(self) -> Option<AuditDetail> {
        let has_code = matches!(self.form(), Form::Code(_));
        (!has_code).then(|| AuditDetail::new(AuditDetail::OPERATION, self.word()))
    }

    /// Returns the action that is stored under this one with that word, unless only a newer build knows it.
    pub(super) fn refined_by(self, word: &str) -> Option<Self> {
        let is_stored_here = |action: &Self| match action.form() {
            Form::Code(_) => false,
            Form::Under(general) => general == self,
            Form::UnderOwner => matches!(self, Self::UpdateSettings | Self::UpdateOrganization),
        };
        Self::ALL.iter().copied().filter(is_stored_here).find(|action| action.word() == word)
    }
}

impl<C> Encode<C> for AuditAction {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.u8(self.code())?.ok()
    }
}

impl<C> Decode<'_, C> for AuditAction {
    fn decode(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Self, decode::Error> {
        let code = decoder.i64()?;
        let action = u8::try_from(code).ok().and_then(Self::from_code);
        action.ok_or_else(|| decode::Error::unknown_variant(code))
    }
}

impl Serialize for AuditAction {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

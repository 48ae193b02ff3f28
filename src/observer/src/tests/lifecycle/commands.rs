//! Says of every command whether the generator draws it. A new command fails here until it is drawn, or has a reason not
//! to be.

use std::collections::BTreeSet;

use peat_gateway_state::Command;

/// The commands that the default sequences must apply.
pub(super) const DRAWN: &str = "CreateOrganization DeleteOrganization CreateFormation DeleteFormation SetPolicies \
    CreateToken IssueCertificate RenewCertificate RevokeCertificate ChangeTrust Relearn \
    AppendChanges ChangeDocument RecordUptime TrimJournal CreateSink UpdateSink SeekSink CommitCursors ChangeCoverage ReportCoverage \
    SetAuditRetention SignAudit ExportCredentials ChangeRecovery UpdateSettings MoveOrganization ConfirmStop";

/// The other commands, by why no sequence needs them.
const LEFT_OUT: [(&str, &str); 8] = [
    (
        "They change neither documents nor the credentials of devices.",
        "UpdateOrganization ChangeFormationSettings ChangeLinks ChangePresence SetNotifier SetForwarding ChangeIngress \
         SetApplicationKey SetSinkDecoding CancelJob",
    ),
    (
        "They store what a node has measured.",
        "RecordRejections RecordAccesses RecordMembership RecordPeers ReportKeys ReportHistoryUsage ReportSink ReportLinks \
         ReportPresence ReportNotifier ReportForwarding ReportIngress ReportJob",
    ),
    (
        "They are about people's access, which has a model of its own.",
        "ChangeAccess ChangeDirectory ChangeSecuritySettings",
    ),
    (
        "They are other ways to admit or refuse a key, which end in the commands that are drawn.",
        "UpdateFormation ChangeRule RevokeToken DeleteToken RequestEnrollment DenyEnrollment ReopenEnrollment ImportResource",
    ),
    (
        "They rewrite or trim what is stored, which the state's own property tests combine with erasures and deletions.",
        "StagePart CompactDocument CheckpointDocument TrimHistory ForgetChanges PurgeReplacedChanges SetHistoryRetention \
         TrimPastVersions TrimAudit ImportAudit BeginRewrap RewrapSecrets",
    ),
    ("Only thousands of rows need further steps.", "ContinueErasure ContinueDeletion"),
    (
        "They need a sink's worker, and so are left to the chaos suite.",
        "DeleteSink SendDeletions SettleDeadLetters RedriveDeadLetters DiscardDeadLetters StartJob",
    ),
    (
        "They belong to consensus, which the simulation covers.",
        "InitializeCluster ClaimEpoch RaiseVersion ChangeClock",
    ),
];

/// Returns the name of a command's variant.
pub(super) fn name(command: &Command) -> String {
    let text = format!("{command:?}");
    text.split('(').next().unwrap().to_owned()
}

#[test]
fn every_command_is_drawn_or_has_a_reason_not_to_be() {
    let declared = BTreeSet::from_iter(Command::NAMES.iter().copied());
    let known = BTreeSet::from_iter(
        LEFT_OUT.iter().map(|(_, names)| *names).chain([DRAWN]).flat_map(str::split_whitespace),
    );
    let unmatched = Vec::from_iter(declared.symmetric_difference(&known));
    assert!(unmatched.is_empty(), "add a step that draws {unmatched:?}, or say why none is needed");
}

//! Declares the commands, each with the tags under which the log stores it.
//!
//! A command is stored as `[tag, [payload]]`, like any enum. With two tags, it is nested: `[200, [[tag, [payload]]]]`.

use minicbor::decode::{self, Decoder};
use minicbor::encode::{self, Encoder, Write};
use minicbor::{Decode, Encode};

use super::*;

/// The tag that a second one follows.
const NESTED: u32 = 200;

macro_rules! commands {
    ($($name:ident($payload:ty) = [$($tag:tt),+],)*) => {
        /// The closed set of commands. Tags are never reused.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "each variant's struct says what it does")]
        pub enum Command { $($name($payload),)* }

        impl Command {
            /// The names of all variants, with which tests prove that they cover each.
            pub const NAMES: &'static [&'static str] = &[$(stringify!($name)),*];
        }

        impl<C> Encode<C> for Command {
            fn encode<W: Write>(
                &self,
                encoder: &mut Encoder<W>,
                context: &mut C,
            ) -> Result<(), encode::Error<W::Error>> {
                match self {
                    $(Self::$name(payload) => {
                        $(encoder.array(2)?.u32($tag)?.array(1)?;)+
                        payload.encode(encoder, context)
                    })*
                }
            }
        }

        impl<'b, C> Decode<'b, C> for Command {
            fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
                let start = decoder.position();
                let first = read_tag(decoder)?;
                let last = if first == NESTED { read_tag(decoder)? } else { first };
                let tags: &[u32] = if first == NESTED { &[first, last] } else { &[first] };
                match tags {
                    $([$($tag),+] => decoder.decode_with(context).map(Self::$name),)*
                    _ => Err(decode::Error::unknown_variant(last.into()).at(start)),
                }
            }
        }
    };
}

commands! {
    // Client requests.
    CreateOrganization(CreateOrganization) = [1],
    UpdateOrganization(UpdateOrganization) = [2],
    DeleteOrganization(DeleteOrganization) = [3],
    CreateFormation(CreateFormation) = [4],
    UpdateFormation(UpdateFormation) = [5],
    DeleteFormation(DeleteFormation) = [6],
    CreateSink(CreateSink) = [7],
    UpdateSink(UpdateSink) = [8],
    DeleteSink(DeleteSink) = [9],
    UpdateSettings(UpdateSettings) = [10],
    RecordRejections(RecordRejections) = [11],
    IssueCertificate(IssueCertificate) = [12],
    RenewCertificate(RenewCertificate) = [13],
    RevokeCertificate(RevokeCertificate) = [14],
    CreateToken(CreateToken) = [15],
    RevokeToken(RevokeToken) = [16],
    DeleteToken(DeleteToken) = [17],
    ChangeRule(ChangeRule) = [88],
    RequestEnrollment(RequestEnrollment) = [18],
    DenyEnrollment(DenyEnrollment) = [19],
    ReopenEnrollment(ReopenEnrollment) = [104],
    ReportKeys(ReportKeys) = [20],
    BeginRewrap(BeginRewrap) = [21],
    ExportCredentials(ExportCredentials) = [22],
    RedriveDeadLetters(RedriveDeadLetters) = [23],
    DiscardDeadLetters(DiscardDeadLetters) = [24],
    SeekSink(SeekSink) = [25],
    ChangeAccess(Box<ChangeAccess>) = [64],
    RecordAccesses(RecordAccesses) = [96],
    SignAudit(SignAudit) = [97],
    SetForwarding(SetForwarding) = [98],
    StartJob(StartJob) = [99],
    CancelJob(CancelJob) = [100],
    SetHistoryRetention(SetHistoryRetention) = [112],
    ChangeIngress(ChangeIngress) = [140],
    ImportResource(ImportResource) = [170],
    ImportAudit(ImportAudit) = [171],
    ChangeLinks(ChangeLinks) = [NESTED, 0],
    SetPolicies(SetPolicies) = [NESTED, 2],
    ChangeDocument(ChangeDocument) = [NESTED, 3],
    SetApplicationKey(SetApplicationKey) = [NESTED, 4],
    SetSinkDecoding(SetSinkDecoding) = [NESTED, 5],
    SetAuditRetention(SetAuditRetention) = [NESTED, 6],
    ChangeCoverage(ChangeCoverage) = [NESTED, 9],
    SendDeletions(SendDeletions) = [NESTED, 10],
    ChangeDirectory(ChangeDirectory) = [NESTED, 12],
    ChangeTrust(ChangeTrust) = [NESTED, 13],
    Relearn(Relearn) = [NESTED, 14],
    ChangePresence(ChangePresence) = [NESTED, 15],
    SetNotifier(SetNotifier) = [NESTED, 17],
    MoveOrganization(MoveOrganization) = [NESTED, 20],
    ChangeFormationSettings(ChangeFormationSettings) = [NESTED, 22],
    ChangeClock(ChangeClock) = [NESTED, 23],
    ChangeRecovery(ChangeRecovery) = [NESTED, 25],
    ChangeSecuritySettings(ChangeSecuritySettings) = [NESTED, 27],
    // Leader-only commands.
    InitializeCluster(InitializeCluster) = [32],
    ClaimEpoch(ClaimEpoch) = [33],
    AppendChanges(AppendChanges) = [34],
    StagePart(StagePart) = [35],
    CompactDocument(CompactDocument) = [36],
    CommitCursors(CommitCursors) = [37],
    TrimJournal(TrimJournal) = [38],
    RecordPeers(RecordPeers) = [39],
    RaiseVersion(RaiseVersion) = [40],
    RecordMembership(RecordMembership) = [44],
    SettleDeadLetters(SettleDeadLetters) = [45],
    ReportSink(ReportSink) = [46],
    RewrapSecrets(RewrapSecrets) = [60],
    ReportForwarding(ReportForwarding) = [101],
    ReportJob(ReportJob) = [102],
    CheckpointDocument(CheckpointDocument) = [113],
    TrimHistory(TrimHistory) = [114],
    ForgetChanges(ForgetChanges) = [115],
    PurgeReplacedChanges(PurgeReplacedChanges) = [116],
    ReportHistoryUsage(ReportHistoryUsage) = [117],
    ReportIngress(ReportIngress) = [141],
    ReportLinks(ReportLinks) = [NESTED, 1],
    ContinueErasure(ContinueErasure) = [NESTED, 7],
    TrimAudit(TrimAudit) = [NESTED, 8],
    ReportCoverage(ReportCoverage) = [NESTED, 11],
    ReportPresence(ReportPresence) = [NESTED, 16],
    ReportNotifier(ReportNotifier) = [NESTED, 18],
    TrimPastVersions(TrimPastVersions) = [NESTED, 19],
    ConfirmStop(ConfirmStop) = [NESTED, 21],
    ContinueDeletion(ContinueDeletion) = [NESTED, 24],
    RecordUptime(RecordUptime) = [NESTED, 26],
}

/// Reads a command up to its payload, or up to its second tag.
fn read_tag(decoder: &mut Decoder<'_>) -> Result<u32, decode::Error> {
    let start = decoder.position();
    let is_pair = decoder.array()? == Some(2);
    let tag = decoder.u32()?;
    if is_pair && decoder.array()? == Some(1) {
        Ok(tag)
    } else {
        Err(decode::Error::message("expected a tag and one payload").at(start))
    }
}

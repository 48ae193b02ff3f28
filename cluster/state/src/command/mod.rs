//! The closed set of commands that the state machine accepts.
//!
//! A command is either a *client request*, which any node can propose and forward to the leader, or a
//! *leader-only command*, which is proposed only by the node that holds its epoch and is never forwarded.
//! A new variant gets the next number and a version, and is proposed only once every member can decode it
//! (see [`version`]). A node that encounters an unknown variant stops, because skipping the entry would
//! make the replicas diverge.

mod access;
mod audit;
mod certificate;
mod content;
mod coverage;
mod dead_letter;
mod delivery;
mod enrollment;
mod extension;
mod formation;
pub(crate) mod formation_settings;
mod history;
mod import;
mod ingress;
mod job;
mod journal;
mod leader;
mod lifecycle;
mod link;
pub(crate) mod maintenance;
mod membership;
mod notification;
mod organization;
mod origin;
mod presence;
pub(crate) mod recovery;
mod relearn;
mod relocation;
mod rotation;
mod rule;
mod sealing;
pub(crate) mod security_settings;
mod settings;
mod sink;
pub mod version;

use minicbor::{Decode, Encode};

pub use access::{
    ChangeAccess, CreateApiToken, EndProviderSessions, OpenSession, PutProvider, RotateApiToken,
};
pub use audit::{
    AUDIT_AGE_MS_MIN, AccessRecord, RecordAccesses, ReportForwarding, SetAuditRetention,
    SetForwarding, SignAudit, TrimAudit,
};
pub use certificate::{
    Entitlement, IssueCertificate, RenewCertificate, RevokeCertificate, SignedCertificate,
};
pub use content::{
    ChangeDocument, ContinueErasure, SetApplicationKey, SetPolicies, SetSinkDecoding,
    TrimPastVersions,
};
pub use coverage::{ChangeCoverage, CoverageChange, CoverageUpdate, ReportCoverage, SendDeletions};
pub use dead_letter::{
    DeadLetterReport, DiscardDeadLetters, REPORT_ENTRIES_MAX, RedriveDeadLetters, RejectedEvent,
    SettleDeadLetters, StagedDeadLetter,
};
pub use delivery::{ReportSink, SinkUpdate};
pub use enrollment::{
    CreateToken, DeleteToken, DenyEnrollment, ReopenEnrollment, RequestEnrollment, RevokeToken,
};
pub use extension::Extension;
pub use formation::{CreateFormation, DeleteFormation, UpdateFormation};
pub use history::{
    CheckpointDocument, ForgetChanges, HISTORY_ROWS_MAX, PurgeReplacedChanges, ReportHistoryUsage,
    SetHistoryRetention, TrimHistory, TrimmedBase,
};
pub use import::{ImportAudit, ImportResource, ImportedEntry};
pub use ingress::{ChangeIngress, IngressChange, IngressUpdate, ReportIngress};
pub use job::{CancelJob, ReportJob, StartJob};
pub use journal::{
    AppendChanges, CompactDocument, DocumentBatch, EventBody, NewEvent, PART_BYTES_MAX, RowForm,
    STAGED_BYTES_MAX, STAGED_PARTS_MAX, SavedForm, SequencedEvent, StagePart,
};
pub use leader::{
    ClaimEpoch, CommitCursors, CursorAdvance, Fence, PEERS_PER_COMMAND_MAX, RaiseVersion,
    RecordPeers, TrimJournal,
};
pub use lifecycle::{ChangeDirectory, ChangeLifecycle, DirectoryChange, PutEntry};
pub use link::{ChangeLinks, LinkChange, ReportLinks};
pub use membership::{MemberRecord, MembershipChange, RecordMembership};
pub use notification::{NotifierUpdate, ReportNotifier, SetNotifier};
pub use organization::{CreateOrganization, DeleteOrganization, QuotaChanges, UpdateOrganization};
pub use origin::{Guard, Origin};
pub use presence::{ChangePresence, PresenceChange, ReportPresence, Transition};
pub use relearn::{Relearn, Relearned};
pub use relocation::{ConfirmStop, MoveOrganization, MoveStep};
pub use rotation::{ChangeTrust, REISSUED_MAX, Reissue, RotationStart, TrustChange};
pub use rule::{ChangeRule, RuleChange};
pub use sealing::{
    BeginRewrap, ExportCredentials, REWRAP_LATE_WRITES_MS, REWRAP_ROWS_PER_SECOND, ReportKeys,
    RewrapSecrets, RewrappedRow,
};
pub use settings::{
    IDEMPOTENCY_RETENTION_MS, InitializeCluster, REJECTIONS_PER_COMMAND_MAX, RecordRejections,
    RejectionRecord, UpdateSettings,
};
pub use sink::{CreateSink, DeleteSink, SeekSink, SeekTarget, UpdateSink};

pub use crate::record::actor::Actor;
pub use crate::record::coverage::RepairFrom;
pub use formation_settings::ChangeFormationSettings;
pub use maintenance::{ChangeClock, ClockJump, ContinueDeletion};
pub use recovery::{ChangeRecovery, RecordUptime};
pub use security_settings::ChangeSecuritySettings;

use crate::ids::Hash32;
use crate::version_gates::{FIRST_VERSION, IDENTITY_FROM, ORIGIN_FROM};

/// Maximum size in bytes of one encoded envelope; the proposer splits a larger payload into staged parts.
pub const ENVELOPE_BYTES_MAX: usize = 1 << 20;

/// A command with all the inputs that `apply` needs, in the form that the log stores.
///
/// The leader's timestamp and the entry's position are passed separately, in [`crate::EntryPosition`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Envelope {
    /// The result of [`Command::minimum_version`]. A build with an older version stops at this entry.
    #[n(0)]
    pub version: u16,
    /// The caller recorded in the command's audit entry.
    #[n(1)]
    pub actor: Actor,
    /// Set if the client may retry. Ignored for leader-only commands.
    #[n(2)]
    pub idempotency: Option<Idempotency>,
    /// The command to apply.
    #[n(3)]
    pub command: Command,
    /// The actor's reason, for the audit log. Requires version 7.
    #[n(4)]
    pub reason: Option<String>,
    /// The caller's stable identity, and the approval that the command needs. Requires version 8.
    #[n(5)]
    pub origin: Option<Origin>,
}

impl Envelope {
    /// Wraps a command, with the version that it needs.
    pub fn new(actor: Actor, command: Command) -> Self {
        let of_actor = if actor.method.is_some() { IDENTITY_FROM } else { FIRST_VERSION };
        Self {
            version: command.minimum_version().max(of_actor),
            actor,
            idempotency: None,
            command,
            reason: None,
            origin: None,
        }
    }

    /// Reads the version from the start of an encoded envelope; `None` if the bytes are not an envelope.
    ///
    /// Used by nodes that forward an envelope without decoding its command.
    pub fn version_of(bytes: &[u8]) -> Option<u16> {
        let mut decoder = minicbor::Decoder::new(bytes);
        decoder.array().ok()?;
        decoder.u16().ok()
    }

    /// Adds the reason that a client gave.
    #[must_use]
    pub fn with_reason(self, reason: Option<String>) -> Self {
        let needed = if reason.is_some() { IDENTITY_FROM } else { FIRST_VERSION };
        Self { version: self.version.max(needed), reason, ..self }
    }

    /// Adds the caller's stable identity.
    #[must_use]
    pub fn with_origin(self, origin: Origin) -> Self {
        Self { version: self.version.max(ORIGIN_FROM), origin: Some(origin), ..self }
    }

    /// Adds a client's idempotency key.
    #[must_use]
    pub fn with_idempotency(mut self, idempotency: Option<Idempotency>) -> Self {
        self.idempotency = idempotency;
        self
    }
}

/// A client's idempotency key. Requests with the same key must be identical.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Idempotency {
    /// Chosen by the client, 1–255 bytes; scoped to the caller's identity, or else to the actor's principal.
    #[n(0)]
    pub key: String,
    /// SHA-256 of method, path and body.
    #[n(1)]
    pub request_digest: Hash32,
}

/// Maximum size in bytes of an idempotency key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The closed set of commands. Numbers are never reused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[allow(missing_docs, reason = "each variant's struct says what it does")]
pub enum Command {
    // Client requests.
    #[n(1)]
    CreateOrganization(#[n(0)] CreateOrganization),
    #[n(2)]
    UpdateOrganization(#[n(0)] UpdateOrganization),
    #[n(3)]
    DeleteOrganization(#[n(0)] DeleteOrganization),
    #[n(4)]
    CreateFormation(#[n(0)] CreateFormation),
    #[n(5)]
    UpdateFormation(#[n(0)] UpdateFormation),
    #[n(6)]
    DeleteFormation(#[n(0)] DeleteFormation),
    #[n(7)]
    CreateSink(#[n(0)] CreateSink),
    #[n(8)]
    UpdateSink(#[n(0)] UpdateSink),
    #[n(9)]
    DeleteSink(#[n(0)] DeleteSink),
    #[n(10)]
    UpdateSettings(#[n(0)] UpdateSettings),
    #[n(11)]
    RecordRejections(#[n(0)] RecordRejections),
    #[n(12)]
    IssueCertificate(#[n(0)] IssueCertificate),
    #[n(13)]
    RenewCertificate(#[n(0)] RenewCertificate),
    #[n(14)]
    RevokeCertificate(#[n(0)] RevokeCertificate),
    #[n(15)]
    CreateToken(#[n(0)] CreateToken),
    #[n(16)]
    RevokeToken(#[n(0)] RevokeToken),
    #[n(17)]
    DeleteToken(#[n(0)] DeleteToken),
    #[n(88)]
    ChangeRule(#[n(0)] ChangeRule),
    #[n(18)]
    RequestEnrollment(#[n(0)] RequestEnrollment),
    #[n(19)]
    DenyEnrollment(#[n(0)] DenyEnrollment),
    #[n(104)]
    ReopenEnrollment(#[n(0)] ReopenEnrollment),
    #[n(20)]
    ReportKeys(#[n(0)] ReportKeys),
    #[n(21)]
    BeginRewrap(#[n(0)] BeginRewrap),
    #[n(22)]
    ExportCredentials(#[n(0)] ExportCredentials),
    #[n(23)]
    RedriveDeadLetters(#[n(0)] RedriveDeadLetters),
    #[n(24)]
    DiscardDeadLetters(#[n(0)] DiscardDeadLetters),
    #[n(25)]
    SeekSink(#[n(0)] SeekSink),
    #[n(64)]
    ChangeAccess(#[n(0)] Box<ChangeAccess>),
    #[n(96)]
    RecordAccesses(#[n(0)] RecordAccesses),
    #[n(97)]
    SignAudit(#[n(0)] SignAudit),
    #[n(98)]
    SetForwarding(#[n(0)] SetForwarding),
    #[n(99)]
    StartJob(#[n(0)] StartJob),
    #[n(100)]
    CancelJob(#[n(0)] CancelJob),
    #[n(112)]
    SetHistoryRetention(#[n(0)] SetHistoryRetention),
    #[n(140)]
    ChangeIngress(#[n(0)] ChangeIngress),
    #[n(170)]
    ImportResource(#[n(0)] ImportResource),
    #[n(171)]
    ImportAudit(#[n(0)] ImportAudit),
    // Leader-only commands.
    #[n(32)]
    InitializeCluster(#[n(0)] InitializeCluster),
    #[n(33)]
    ClaimEpoch(#[n(0)] ClaimEpoch),
    #[n(34)]
    AppendChanges(#[n(0)] AppendChanges),
    #[n(35)]
    StagePart(#[n(0)] StagePart),
    #[n(36)]
    CompactDocument(#[n(0)] CompactDocument),
    #[n(37)]
    CommitCursors(#[n(0)] CommitCursors),
    #[n(38)]
    TrimJournal(#[n(0)] TrimJournal),
    #[n(39)]
    RecordPeers(#[n(0)] RecordPeers),
    #[n(40)]
    RaiseVersion(#[n(0)] RaiseVersion),
    #[n(44)]
    RecordMembership(#[n(0)] RecordMembership),
    #[n(45)]
    SettleDeadLetters(#[n(0)] SettleDeadLetters),
    #[n(46)]
    ReportSink(#[n(0)] ReportSink),
    #[n(60)]
    RewrapSecrets(#[n(0)] RewrapSecrets),
    #[n(101)]
    ReportForwarding(#[n(0)] ReportForwarding),
    #[n(102)]
    ReportJob(#[n(0)] ReportJob),
    #[n(113)]
    CheckpointDocument(#[n(0)] CheckpointDocument),
    #[n(114)]
    TrimHistory(#[n(0)] TrimHistory),
    #[n(115)]
    ForgetChanges(#[n(0)] ForgetChanges),
    #[n(116)]
    PurgeReplacedChanges(#[n(0)] PurgeReplacedChanges),
    #[n(117)]
    ReportHistoryUsage(#[n(0)] ReportHistoryUsage),
    #[n(141)]
    ReportIngress(#[n(0)] ReportIngress),
    // Either kind.
    #[n(200)]
    Extension(#[n(0)] Extension),
}

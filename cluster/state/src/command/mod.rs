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
mod table;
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
pub use table::Command;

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

//! Stored records, one file per topic. Every type here has golden bytes in `tests/golden`.

mod access_decision;
mod account;
pub(crate) mod actor;
mod approval;
mod audit;
mod audit_action;
mod audit_before_version_10;
mod audit_detail;
mod certificate;
mod checkpoint;
mod cluster;
pub(crate) mod coverage;
mod credential;
mod dead_letter;
mod deleted_content;
mod deletion;
mod delivery;
pub(crate) mod device_keys;
mod device_time;
pub(crate) mod differences;
mod directory;
mod divergence;
mod document;
mod enrollment;
pub(crate) mod erased;
mod formation;
mod forwarding;
mod history;
mod idempotency;
mod identity;
mod images;
mod import;
mod ingress;
mod inventory;
mod job;
mod journal;
mod last_change;
mod link;
mod membership;
mod notification;
mod organization;
mod past_version;
mod payload;
mod peat_preset;
pub(crate) mod pending_deletion;
pub(crate) mod periods;
mod policy;
pub(crate) mod presence;
mod provider;
pub(crate) mod raise;
pub(crate) mod recovery;
mod relocation;
pub(crate) mod response;
mod role;
mod rotation;
mod rule;
mod sealing;
mod secret;
mod sink;
pub(crate) mod uptime;
pub(crate) mod withheld;

pub use access_decision::{AccessDecision, AccessSubject};
pub use account::{Account, Offboarded, SessionBasis};
pub use approval::{APPROVAL_LIFE_MS, APPROVALS_MAX, Approval, GuardedAction};
pub use audit::{AuditEntry, AuditHead, AuditMark};
pub use audit_action::AuditAction;
pub use audit_detail::AuditDetail;
pub use certificate::{
    AdmissionBasis, Attestation, CERTIFICATE_BYTES_MAX, CERTIFICATE_RETENTION_MS, Certificate,
    REASON_BYTES_MAX, Revocation, Tier, permission, renew_after,
};
pub use checkpoint::Checkpoint;
pub use cluster::{
    ClusterClock, ClusterEpoch, ClusterKey, ClusterOrigin, ClusterSettings, RELEARNING_MS, Upgrade,
};
pub use coverage::{
    BACKFILLS_MAX, Backfill, BackfillScope, Coverage, Opening, PendingRepair, Skip, SkipReason,
};
pub use credential::{
    API_TOKENS_MAX, ApiToken, Holder, SESSION_IDLE_MS, SESSION_LIFE_MS, SESSIONS_PER_PRINCIPAL_MAX,
    Session, TimedHash,
};
pub use dead_letter::{
    DEAD_LETTER_BYTES_MAX, DEAD_LETTERS_MAX, DeadLetter, DeadLetterCount, DeadLetterSelector,
    DeadLetterState, RESPONSE_BYTES_MAX, ResponseHeader,
};
pub use deleted_content::DeletedContent;
pub use deletion::{
    DOCUMENT_REQUESTS_MAX, Deletion, DeletionReason, DocumentAction, DocumentNotes,
    DocumentRequests, DocumentTotals, Erasure,
};
pub use delivery::{
    ATTEMPTS_KEPT, Attempt, DeliveryFailure, Halt, HaltCause, REPAIRS_KEPT, Repair, SinkHistory,
};
pub use device_keys::{FORMER_KEYS_MAX, FormerKey, FormerKeys, KeyChange};
pub use device_time::{
    CLOCK_AHEAD_MS_MAX, ClockReading, DEVICE_TIME_MIN, DeviceTime, ReportedTime, TimeOrder,
};
pub use differences::KnownDifferences;
pub use directory::{
    ALIASES_MAX, DIRECTORY_ENTRIES_MAX, DIRECTORY_TRUST_MS_DEFAULT, Directory, DirectoryEntry,
    DirectoryIndex, DirectoryTrust, EntryContent, EntryKind, Provisioning,
};
pub use divergence::{
    ALTERNATIVE_BYTES_MAX, ALTERNATIVES_MAX, Alternative, Divergence, HOLDERS_MAX,
};
pub use document::{Arrival, ChangeRow, Document, DocumentSummary, StoredChange};
pub use enrollment::{
    DENIED_PER_FORMATION_MAX, Due, EnrollmentCounters, EnrollmentMinute, EnrollmentRequest,
    EnrollmentSettings, EnrollmentToken, EnrollmentWindow, MeshAccess, REQUEST_RETENTION_MS,
    REQUESTS_PER_FORMATION_MAX, REQUESTS_PER_SOURCE_MAX, TOKEN_LABEL_BYTES_MAX,
    TOKENS_PER_FORMATION_MAX, keyless_subject, source_network,
};
pub use erased::{ErasedDocument, ErasureTerms, ErasureTrace};
pub use formation::{
    EnrollmentPolicy, Formation, FormationStatus, MESH_SLOTS_MAX, MeshIdOwner,
    PEER_ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX, PEERS_PER_FORMATION_MAX, Peer, PeerDialect,
    PeerLink, STATIC_PEERS_MAX,
};
pub use forwarding::{Forwarding, ForwardingSettings};
pub use history::{
    DocumentCheckpoint, EVENTS_KEPT, Floor, HISTORY_AGE_MS_MIN, HISTORY_BYTES_MIN,
    HistoryRetention, HistoryUsage,
};
pub use idempotency::IdempotencyRecord;
pub use identity::{Identity, Party, PersonId, SUBJECT_PREFIX, Sponsor};
pub use images::{Images, Splice};
pub use import::{
    ImportKey, ImportMark, ImportSource, TokenUsage, imported_token_hash, imported_token_id,
};
pub use ingress::{
    INGRESS_DEAD_LETTERS_MAX, INGRESS_PRINCIPAL, IngressCommand, IngressCursor, IngressFailure,
    IngressHealth, IngressMessage, IngressState, StreamPosition,
};
pub use inventory::{
    LABELS_BYTES_MAX, LABELS_MAX, LISTED_DEVICES_MAX, LabelChanges, Labels, ListedDevice,
};
pub use job::{
    Comparison, DIFFERENCES_KEPT, Difference, DifferenceKind, JOBS_KEPT, Job, JobProgress,
    JobState, JobTask,
};
pub use journal::{
    EventKind, EventRun, JournalEvent, JournalRow, Provenance, RunEvent, Wrapping,
    derived_event_id, event_id,
};
pub use last_change::LastChange;
pub use link::{DeviceLinkSettings, LinkReport, LinkSettings};
pub use membership::RemovedNode;
pub use notification::{
    NOTIFIED_PROBLEMS_MAX, NOTIFIERS_MAX, Notification, NotifiedProblem, Notifier, NotifierFormat,
    NotifierSettings,
};
pub use organization::{Organization, OrganizationCounters, OrganizationQuotas, OrganizationRow};
pub use past_version::{PAST_VERSION_BYTES_MAX, PastVersion};
pub use payload::{Payload, Redaction};
pub use peat_preset::PEAT_PRESET;
pub use pending_deletion::PendingDeletion;
pub use periods::{DeletedDestination, DeletedSink, DeliveryPeriod, DeliveryPeriods, SinkLocation};
pub use policy::{
    ABSENCE_MS_DEFAULT, CollectionPolicies, CollectionPolicy, Decoding, POLICIES_MAX,
    POLICY_DURATION_MS_MIN, POLICY_TEXT_BYTES_MAX, VERSION_FIELDS_MAX, may_remove_more,
};
pub use presence::{
    CONTACT_HOURS, CONTACT_INTERVAL_MS_MIN, ContactHour, DevicePresence, Expectation,
    PresenceSettings, PresenceState, SELECTORS_MAX,
};
pub use provider::{GROUPS_MAX, PROVIDER_SETTINGS_BYTES_MAX, PROVIDERS_MAX, Person, Provider};
pub use raise::raised_at_least;
pub use recovery::{
    ExpectedLog, RecoveryFact, RecoveryLog, RecoveryRecord, RestoreState, Sighting,
};
pub use relocation::{Relocation, RelocationPhase, Successor};
pub use response::{with_response, without_response};
pub use role::{
    BINDINGS_MAX, Grant, GrantError, Grantee, PERSON_NAME_BYTES_MAX, Role, RoleBinding, Stamp,
    is_plain_name,
};
pub use rotation::Rotation;
pub use rule::{
    AdmissionRule, RULE_CONDITION_BYTES_MAX, RULE_LABEL_BYTES_MAX, RULES_MAX, RuleGrant, RuleTerms,
};
pub use sealing::{KeyRewrap, NodeKeys};
pub use secret::SealedSecret;
pub use sink::{
    CHECKPOINT_BYTES_MAX, CURSOR_RANGES_MAX, Cursor, DeliveryOrder, FILTER_ENTRIES_MAX,
    SINK_SETTINGS_BYTES_MAX, SINK_TEXT_BYTES_MAX, Sink, SinkFilter, SinkKind, SinkStart,
};
pub use uptime::Uptime;
pub use withheld::WithheldContent;

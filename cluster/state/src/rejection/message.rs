//! The table of rejection messages. It is a stored format: never change or reuse a number.
//!
//! To add a message, give it the next free number, a text in `text.rs`, and golden bytes. Parameters are
//! IDs, names, numbers and enums, never prose. Every member must be able to decode a message before it is
//! stored, so a new one needs a new cluster version (see [`crate::command::version`]).

use minicbor::{Decode, Encode};

use crate::ids::{
    AppId, DocumentKey, Hash32, MeshNodeId, NameError, NodeId, NodeIdError, OrgId, PublicKey,
    ScopedId, SinkId,
};
use crate::outcome::{RejectionKind, code};
use crate::record::{EnrollmentPolicy, GrantError, GuardedAction};

/// Defines [`Message`] from rows of the form `number Name { index parameter: Type, … } => kind, code;`.
macro_rules! messages {
    ($(
        $number:literal $name:ident $({ $($index:literal $field:ident: $type:ty),* })?
            => $kind:ident, $code:ident;
    )*) => {
        /// Identifies why a command was rejected, with the parameters that its text needs.
        ///
        /// An ID is a `String` if it comes from the command unvalidated, and may then be truncated.
        #[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
        #[non_exhaustive]
        #[expect(missing_docs, reason = "each message is described by its text")]
        pub enum Message {
            $(#[n($number)] $name $({ $(#[n($index)] $field: $type),* })?,)*
        }

        impl Message {
            /// The names of all messages.
            pub const NAMES: &'static [&'static str] = &[$(stringify!($name),)*];

            /// Returns the category of the rejection.
            pub fn kind(&self) -> RejectionKind {
                match self { $(Self::$name { .. } => RejectionKind::$kind,)* }
            }

            /// Returns the stable code of the rejection, one of [`code::ALL`].
            pub fn code(&self) -> &'static str {
                match self { $(Self::$name { .. } => code::$code,)* }
            }
        }
    };
}

messages! {
    // General
    0 NotInitialized => Unavailable, NOT_INITIALIZED;
    1 VersionNotEnabled { 0 needed: u16, 1 version: u16 } => Unavailable, VERSION_NOT_ENABLED;
    2 StaleTerm { 0 proposed: u64, 1 logged: u64 } => Fenced, STALE_TERM;
    3 StaleEpoch { 0 proposed: u64, 1 current: u64 } => Fenced, STALE_EPOCH;
    4 IdempotencyKeyLength => Invalid, INVALID_IDEMPOTENCY_KEY;
    5 IdempotencyKeyReused => Conflict, IDEMPOTENCY_KEY_REUSED;
    6 RevisionMismatch { 0 expected: u64, 1 revision: u64 }
        => PreconditionFailed, PRECONDITION_FAILED;
    7 RetentionOutOfRange { 0 retention_ms: u64 } => Invalid, INVALID_SETTINGS;
    8 NodeRemoved { 0 node: NodeId } => Conflict, NODE_REMOVED;

    // Organizations
    9 InvalidOrgId { 0 error: NameError } => Invalid, INVALID_ORG_ID;
    10 DisplayNameLength { 0 bytes: usize } => Invalid, INVALID_DISPLAY_NAME;
    11 OrganizationExists { 0 org: OrgId } => Conflict, ALREADY_EXISTS;
    12 OrganizationDiffersInCase { 0 other: String } => Conflict, ALREADY_EXISTS;
    13 OrganizationNotFound { 0 org: String } => NotFound, NOT_FOUND;
    14 ParentOrganizationNotFound { 0 org: String } => NotFound, ORGANIZATION_NOT_FOUND;

    // Formations
    15 InvalidAppId { 0 error: NameError } => Invalid, INVALID_APP_ID;
    16 InvalidMeshId { 0 length: usize } => Invalid, INVALID_MESH_ID;
    17 InvalidStaticPeers => Invalid, INVALID_STATIC_PEERS;
    18 GenesisVersion { 0 version: u64 } => Conflict, RECORD_VERSION_CONFLICT;
    19 FormationExists { 0 org: OrgId, 1 app: AppId } => Conflict, ALREADY_EXISTS;
    20 MeshIdTaken { 0 mesh_id: String } => Conflict, MESH_ID_TAKEN;
    21 FormationQuota { 0 org: OrgId, 1 max: u32 } => TooMany, QUOTA_EXCEEDED;
    22 FormationNotFound { 0 org: String, 1 app: String } => NotFound, NOT_FOUND;
    23 ParentFormationNotFound { 0 org: String, 1 app: String } => NotFound, FORMATION_NOT_FOUND;
    24 FormationSuspended { 0 org: OrgId, 1 app: AppId } => Conflict, FORMATION_SUSPENDED;

    // Sinks
    25 InvalidSinkId => Invalid, INVALID_SINK_ID;
    26 SinkExists { 0 org: OrgId, 1 sink: SinkId } => Conflict, ALREADY_EXISTS;
    27 SinkQuota { 0 org: OrgId, 1 max: u32 } => TooMany, QUOTA_EXCEEDED;
    28 SinkNotFound { 0 org: String, 1 sink: String } => NotFound, NOT_FOUND;
    29 SinkTypeImmutable => Invalid, SINK_TYPE_IMMUTABLE;
    30 SinkNameLength { 0 bytes: usize } => Invalid, INVALID_DISPLAY_NAME;
    31 SinkNameTaken { 0 sink: SinkId, 1 name: String } => Conflict, ALREADY_EXISTS;
    32 CredentialsVersion { 0 next: u64, 1 version: u64 } => Conflict, RECORD_VERSION_CONFLICT;
    33 InvalidFileSinkName => Invalid, INVALID_SINK_TYPE;
    34 InvalidWebhookUrl => Invalid, INVALID_SINK_TYPE;
    35 InvalidNatsUrl => Invalid, INVALID_SINK_TYPE;
    36 InvalidSubjectPrefix => Invalid, INVALID_SINK_TYPE;
    37 SinkSettingsSize => Invalid, INVALID_SINK_TYPE;
    38 InvalidFilterPrefixes => Invalid, INVALID_FILTER;
    39 InvalidFilterEntries => Invalid, INVALID_FILTER;
    40 SeekOutOfRange { 0 sequence: u64, 1 first: u64, 2 last: u64 } => Invalid, INVALID_POSITION;
    41 DiscardReasonLength => Invalid, INVALID_REASON;
    42 DeadLettersFull { 0 org: OrgId, 1 sink: SinkId, 2 count: u64 } => TooMany, DEAD_LETTERS_FULL;

    // Certificates
    43 InvalidNodeId { 0 error: NodeIdError } => Invalid, INVALID_NODE_ID;
    44 CertificateSize => Invalid, INVALID_CERTIFICATE;
    45 CertificatePermissions => Invalid, INVALID_CERTIFICATE;
    46 NewCertificateExpired => Invalid, INVALID_CERTIFICATE;
    47 SignerClockAhead { 0 ahead_ms: u64 } => Unavailable, CLOCK_AHEAD;
    48 ReasonLength { 0 bytes: usize } => Invalid, INVALID_REASON;
    49 KeyRevoked { 0 key: PublicKey } => Conflict, KEY_REVOKED;
    50 KeyTaken { 0 key: PublicKey, 1 node: MeshNodeId } => Conflict, KEY_TAKEN;
    51 NodeIdTaken { 0 node: String } => Conflict, NODE_ID_TAKEN;
    52 CertificateQuota { 0 org: OrgId, 1 app: AppId, 2 max: u32 } => TooMany, QUOTA_EXCEEDED;
    53 PolicyForbidsOpen { 0 policy: EnrollmentPolicy } => Conflict, POLICY_FORBIDS;
    54 PolicyForbidsToken { 0 policy: EnrollmentPolicy } => Conflict, POLICY_FORBIDS;
    55 PolicyForbidsProvider { 0 policy: EnrollmentPolicy } => Conflict, POLICY_FORBIDS;
    56 TokenRejected => Conflict, TOKEN_REFUSED;
    57 IssuerRejected { 0 key: PublicKey } => Conflict, ISSUER_REFUSED;
    58 EnrollmentQuota { 0 org: OrgId, 1 max: u32 } => TooMany, ENROLLMENT_QUOTA_EXCEEDED;
    59 OpenEnrollmentQuota { 0 org: OrgId, 1 open_max: u32, 2 max: u32 }
        => TooMany, ENROLLMENT_QUOTA_EXCEEDED;
    60 CertificateNotFound { 0 node: String } => NotFound, NOT_FOUND;
    61 CertificateForKeyNotFound { 0 node: String, 1 key: PublicKey } => NotFound, NOT_FOUND;
    62 CertificateRevoked { 0 node: MeshNodeId } => Conflict, CERTIFICATE_REVOKED;
    63 CertificateExpired { 0 node: MeshNodeId } => Conflict, CERTIFICATE_EXPIRED;
    64 RenewalChangesTerms => Invalid, INVALID_CERTIFICATE;
    65 KeyNotFound { 0 key: PublicKey, 1 node: String } => NotFound, NOT_FOUND;
    66 AlreadyRevoked { 0 node: MeshNodeId } => Conflict, CERTIFICATE_REVOKED;
    67 AmbiguousEjection { 0 node: MeshNodeId, 1 key: PublicKey, 2 revoked: PublicKey }
        => Conflict, NODE_ID_TAKEN;

    // Enrollment requests
    68 PolicyForbidsRequests { 0 policy: EnrollmentPolicy } => Conflict, POLICY_FORBIDS;
    69 KeyPending { 0 key: PublicKey, 1 node: MeshNodeId } => Conflict, KEY_TAKEN;
    70 SourceRequestLimit { 0 org: OrgId, 1 app: AppId } => TooMany, TOO_MANY_REQUESTS;
    71 FormationRequestLimit { 0 org: OrgId, 1 app: AppId } => TooMany, TOO_MANY_REQUESTS;
    72 RequestNotFound { 0 key: PublicKey } => NotFound, REQUEST_NOT_FOUND;
    73 RequestForNodeNotFound { 0 key: PublicKey } => NotFound, REQUEST_NOT_FOUND;

    // Enrollment tokens
    74 InvalidTokenId => Invalid, INVALID_TOKEN;
    75 InvalidTokenLabel => Invalid, INVALID_TOKEN;
    76 TokenMaxUsesZero => Invalid, INVALID_TOKEN;
    77 TokenExpiryInPast => Invalid, INVALID_TOKEN;
    78 TokenPermissions => Invalid, INVALID_TOKEN;
    79 TokenValidityZero => Invalid, INVALID_TOKEN;
    80 TokenExists { 0 token: String } => Conflict, ALREADY_EXISTS;
    81 TokenLimit => TooMany, QUOTA_EXCEEDED;
    82 TokenNotFound { 0 token: String } => NotFound, NOT_FOUND;

    // Access control
    83 RecordNotFound { 0 kind: RecordKind, 1 id: ScopedId } => NotFound, NOT_FOUND;
    84 RecordExists { 0 kind: RecordKind, 1 id: ScopedId } => Conflict, ALREADY_EXISTS;
    85 RecordLimit { 0 kind: RecordKind, 1 max: usize } => TooMany, QUOTA_EXCEEDED;
    86 InvalidGrant { 0 error: GrantError } => Invalid, INVALID_GRANT;
    87 ApiTokenNameTaken { 0 name: String } => Conflict, ALREADY_EXISTS;
    88 ProviderSettingsSize { 0 bytes: usize } => Invalid, INVALID_SETTINGS;
    89 ProviderSecretChanged => Conflict, RECORD_VERSION_CONFLICT;
    90 EnabledProviderNotFound { 0 id: ScopedId } => NotFound, NOT_FOUND;
    91 CredentialUsed => Conflict, PROOF_USED;
    92 ApprovalRequired { 0 org: OrgId, 1 action: GuardedAction } => Conflict, APPROVAL_REQUIRED;
    93 ApprovalReasonLength => Invalid, INVALID_REASON;
    94 OpenApprovalNotFound { 0 id: String } => NotFound, NOT_FOUND;
    95 SelfApproval => Conflict, OWN_REQUEST;
    150 DependentApprover => Conflict, OWN_REQUEST;
    151 ApprovalOutdated => Conflict, APPROVAL_REQUIRED;
    96 RulesChanged => Unavailable, RULES_CHANGED;
    97 RuleLabelLength => Invalid, INVALID_RULE;
    98 RuleConditionLength => Invalid, INVALID_RULE;
    99 RulePermissions => Invalid, INVALID_RULE;
    100 RuleValidityZero => Invalid, INVALID_RULE;

    // Encryption keys
    101 TooManyKeys { 0 max: usize, 1 count: usize } => Invalid, INVALID_SETTINGS;
    102 RewrapRateOutOfRange { 0 rate: u32 } => Invalid, INVALID_SETTINGS;
    103 StaleRewrap => Conflict, STALE_REWRAP;
    104 SpaceNotEncrypted { 0 space: u8 } => Invalid, INVALID_SETTINGS;

    // Audit log and jobs
    105 TooManyRejections { 0 count: usize } => Invalid, TOO_MANY_REFUSALS;
    106 AuditEntryNotFound { 0 number: u64, 1 hash: Hash32 } => NotFound, NOT_FOUND;
    107 CheckpointKeyExists => Conflict, ALREADY_EXISTS;
    108 ForwardingNotFound => NotFound, NOT_FOUND;
    109 JobRunning => Conflict, ALREADY_EXISTS;
    110 JobNotFound { 0 index: u64 } => NotFound, NOT_FOUND;

    // Documents and the journal
    111 DocumentKeyLength { 0 bytes: usize } => Invalid, INVALID_DOCUMENT_KEY;
    112 DocumentQuota { 0 app: AppId, 1 max: u32 } => TooMany, DOCUMENT_QUOTA_EXCEEDED;
    113 DocumentNotFound { 0 document: String } => NotFound, DOCUMENT_NOT_FOUND;
    114 DocumentDeleted { 0 document: DocumentKey } => Conflict, DOCUMENT_DELETED;
    115 EmptyExtension => Invalid, INVALID_SAVED_FORM;
    116 EmptySavedForm => Invalid, INVALID_SAVED_FORM;
    117 MissingHead { 0 document: DocumentKey, 1 snapshot: Hash32, 2 head: Hash32 }
        => Conflict, MISSING_ANCESTOR;
    118 MissingDependency { 0 document: DocumentKey, 1 change: Hash32, 2 dependency: Hash32 }
        => Conflict, MISSING_ANCESTOR;
    119 StaleCompaction { 0 through: u64, 1 base: u64, 2 last: u64 } => Conflict, STALE_COMPACTION;
    120 JournalFull { 0 org: OrgId, 1 used: u64, 2 max: u64, 3 needed: usize }
        => Unavailable, JOURNAL_FULL;
    121 JournalInUse { 0 sink: SinkId, 1 acknowledged: u64, 2 through: u64 }
        => Conflict, JOURNAL_IN_USE;
    122 TooManyPeers { 0 count: usize } => Invalid, TOO_MANY_PEERS;
    123 InvalidPeer { 0 id_length: usize } => Invalid, INVALID_PEER;

    // Staged payloads
    124 InvalidPart => Invalid, INVALID_PART;
    125 StagedPartCount { 0 parts: u32 } => Invalid, INVALID_STAGED_BYTES;
    126 MissingPart { 0 id: Hash32, 1 part: u32, 2 parts: u32 } => Conflict, MISSING_PART;
    127 StagedSize { 0 id: Hash32 } => Invalid, INVALID_STAGED_BYTES;
    128 StagedHashMismatch { 0 id: Hash32 } => Invalid, INVALID_STAGED_BYTES;
    129 StagedEventMalformed { 0 id: Hash32 } => Invalid, INVALID_STAGED_BYTES;
    130 StagedEventTooNew { 0 id: Hash32, 1 needed: u16, 2 version: u16 }
        => Invalid, INVALID_STAGED_BYTES;
    131 StagedRowMalformed { 0 id: Hash32 } => Invalid, INVALID_STAGED_BYTES;

    // History retention
    132 HistoryAgeTooShort { 0 age_ms: u64 } => Invalid, INVALID_SETTINGS;
    133 HistoryBytesTooFew { 0 bytes: u64 } => Invalid, INVALID_SETTINGS;
    134 HistoryRetentionOff { 0 org: OrgId } => Conflict, STALE_COMPACTION;
    135 StaleHistoryCommand { 0 document: DocumentKey } => Conflict, STALE_COMPACTION;

    // Import
    240 AlreadyImported => Conflict, ALREADY_IMPORTED;
    241 InvalidImport => Invalid, INVALID_IMPORT;
    242 ImportedOrganizationNotFound { 0 org: String } => NotFound, ORGANIZATION_NOT_FOUND;

    // NATS ingress
    180 IngressCommandSettled => Conflict, IDEMPOTENCY_KEY_REUSED;
    181 IngressDeadLetterNotFound { 0 id: u64 } => NotFound, NOT_FOUND;

    // Links
    250 PeerNotFound { 0 key: PublicKey } => NotFound, NOT_FOUND;

    // Collection policies, requests about documents, and audit retention
    251 InvalidPolicies => Invalid, INVALID_SETTINGS;
    252 DocumentVersionNotFound { 0 document: DocumentKey } => NotFound, NOT_FOUND;
    253 TooManyDocumentRequests => TooMany, QUOTA_EXCEEDED;
    254 AuditAgeTooShort { 0 age_ms: u64 } => Invalid, INVALID_SETTINGS;
    255 TooManyBackfills => TooMany, QUOTA_EXCEEDED;
    256 NoPendingRepair => NotFound, NOT_FOUND;
    257 RotationInProgress => Conflict, ROTATION_CONFLICT;
    258 RotationNotInProgress => Conflict, ROTATION_CONFLICT;
    259 RotationOutdated => Conflict, ROTATION_CONFLICT;
    260 AuthorityReplaced => Unavailable, ROTATION_CONFLICT;
    261 OpenFormationSharesSecret => Conflict, POLICY_FORBIDS;

    // Presence and notifiers
    262 InvalidPresenceSettings => Invalid, INVALID_SETTINGS;
    263 NotifierNotFound { 0 name: String } => NotFound, NOT_FOUND;
    264 TooManyNotifiers => TooMany, QUOTA_EXCEEDED;

    // The inventory
    290 InventoryFull => TooMany, QUOTA_EXCEEDED;
    291 TooManyLabels { 0 node: MeshNodeId } => Invalid, INVALID_SETTINGS;
    292 TooManySelectors => TooMany, QUOTA_EXCEEDED;
    293 TooManyTokens => TooMany, QUOTA_EXCEEDED;

    // Moves
    265 OrganizationMoving { 0 org: OrgId } => Conflict, ORGANIZATION_MOVING;
    266 OrganizationMoved { 0 org: OrgId } => Conflict, ORGANIZATION_MOVING;
    267 MoveNotStopped { 0 org: OrgId } => Conflict, MOVE_CONFLICT;
    268 OrganizationHandedOver { 0 org: OrgId } => Conflict, MOVE_CONFLICT;
    269 MoveTargetsThisCluster { 0 org: OrgId } => Conflict, MOVE_CONFLICT;
    270 MoveLeavesThisCluster { 0 org: OrgId } => Conflict, MOVE_CONFLICT;
    271 WrongReceipt => Invalid, INVALID_MOVE_CODE;
    272 WrongReleaseCode => Invalid, INVALID_MOVE_CODE;
    273 MoveSnapshotOutdated { 0 org: OrgId } => Conflict, MOVE_CONFLICT;

    // Deletions in steps, and the clock.
    274 DeletionInProgress { 0 name: String } => Unavailable, DELETION_IN_PROGRESS;
    275 ClockNotAhead => Conflict, CLOCK_CONFLICT;
    276 ClockWasCorrected => Conflict, CLOCK_CONFLICT;
    281 NoJumpToUndo => Conflict, CLOCK_CONFLICT;

    // The keys of a device.
    277 DeviceReplacesItself => Invalid, INVALID_SETTINGS;
    278 KeyNotLinkedByOperator { 0 key: PublicKey } => NotFound, NOT_FOUND;
    279 RecoveryLogMissing => Conflict, RELEASE_BLOCKED;
    280 RotationReopened { 0 org: OrgId, 1 app: AppId } => Conflict, RELEASE_BLOCKED;
}

/// The type of a record that is stored under a [`ScopedId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RecordKind {
    /// An identity provider.
    #[n(0)]
    Provider,
    /// A role binding.
    #[n(1)]
    RoleBinding,
    /// An API token.
    #[n(2)]
    ApiToken,
    /// A session.
    #[n(3)]
    Session,
    /// An approval request.
    #[n(4)]
    Approval,
    /// An admission rule.
    #[n(5)]
    AdmissionRule,
    /// A person who has signed in.
    #[n(20)]
    Person,
    /// A provider's SCIM directory.
    #[n(21)]
    Directory,
    /// A provisioned user or group.
    #[n(22)]
    DirectoryEntry,
}

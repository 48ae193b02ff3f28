//! Command results. A rejection is a value rather than an error: it explains why the command had no effect.

use minicbor::{Decode, Encode};

use crate::ids::Epoch;
use crate::record::{
    AdmissionRule, ApiToken, Approval, Certificate, EnrollmentRequest, EnrollmentToken, Formation,
    KeyRewrap, Organization, Provider, RoleBinding, Sink,
};

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[allow(missing_docs, reason = "the variants carry what the command's struct promises")]
pub enum Outcome {
    /// The command succeeded and has no return value.
    #[n(0)]
    Done,
    #[n(1)]
    Organization(#[n(0)] Organization),
    #[n(2)]
    Formation(#[n(0)] Formation),
    #[n(3)]
    Sink(#[n(0)] Box<Sink>),
    #[n(4)]
    EpochClaimed(#[n(0)] Epoch),
    /// Events were journaled as sequences `first..=last` (0, 0 if all were duplicates).
    #[n(5)]
    Appended {
        #[n(0)]
        first: u64,
        #[n(1)]
        last: u64,
        /// Number of duplicate events.
        #[n(2)]
        known: u32,
    },
    /// The command was rejected and had no effect.
    #[n(6)]
    Rejected(#[n(0)] Rejection),
    #[n(7)]
    Certificate(#[n(0)] Box<Certificate>),
    #[n(8)]
    Token(#[n(0)] Box<EnrollmentToken>),
    #[n(35)]
    Rule(#[n(0)] Box<AdmissionRule>),
    #[n(9)]
    EnrollmentRequest(#[n(0)] Box<EnrollmentRequest>),
    /// A certificate was revoked, possibly with the certificates that its key signed.
    #[n(11)]
    Revoked {
        /// `None` if the node ID has been reassigned to another key, or the certificate has been purged.
        #[n(0)]
        certificate: Option<Box<Certificate>>,
        /// Number of additional certificates that the ejection revoked.
        #[n(1)]
        others: u32,
    },
    /// The number of dead letters that were redriven or discarded.
    #[n(12)]
    DeadLetters(#[n(0)] u64),
    /// A rewrap has started.
    #[n(10)]
    Rewrap(#[n(0)] KeyRewrap),
    #[n(20)]
    Provider(#[n(0)] Box<Provider>),
    #[n(21)]
    RoleBinding(#[n(0)] Box<RoleBinding>),
    #[n(22)]
    ApiToken(#[n(0)] Box<ApiToken>),
    #[n(23)]
    Approval(#[n(0)] Box<Approval>),
    /// People were offboarded.
    #[n(40)]
    Offboarded(#[n(0)] crate::record::Offboarded),
    /// The number of identity providers that were refreshed.
    #[n(140)]
    Refreshed(#[n(0)] u64),
}

/// The reason why a command had no effect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rejection {
    /// Maps to HTTP and gRPC status.
    #[n(0)]
    pub kind: RejectionKind,
    /// Stable, snake_case; one of [`code::ALL`].
    #[n(1)]
    pub code: String,
    /// Human-readable description of what was attempted and why it failed.
    #[n(2)]
    pub detail: String,
}

/// The category of a rejection, which tells the caller how to proceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RejectionKind {
    /// The request can never succeed without modification.
    #[n(0)]
    Invalid,
    /// A resource that the command refers to doesn't exist.
    #[n(1)]
    NotFound,
    /// The command conflicts with the current state.
    #[n(2)]
    Conflict,
    /// `If-Match` does not match the current revision.
    #[n(3)]
    PreconditionFailed,
    /// A quota or limit is reached.
    #[n(4)]
    TooMany,
    /// The proposer's term or epoch is stale.
    #[n(5)]
    Fenced,
    /// Temporarily unavailable: the cluster isn't initialized, or the journal is full.
    #[n(6)]
    Unavailable,
}

impl Rejection {
    /// Builds a rejection.
    pub fn new(kind: RejectionKind, code: &str, detail: impl Into<String>) -> Self {
        Self { kind, code: code.to_owned(), detail: detail.into() }
    }
}

impl From<Rejection> for Outcome {
    fn from(rejection: Rejection) -> Self {
        Outcome::Rejected(rejection)
    }
}

/// The stable codes of all rejections. Scripts depend on them, so a code is never renamed.
pub mod code {
    macro_rules! codes {
        ($($(#[$doc:meta])* $name:ident $(in $scope:tt)? = $text:literal;)*) => {
            $($(#[$doc])* pub $(($scope))? const $name: &str = $text;)*

            /// All codes in alphabetical order.
            pub const ALL: &[&str] = &[$($name,)*];
        };
    }

    codes! {
        /// The ID is in use.
        ALREADY_EXISTS = "already_exists";
        /// The record was imported before.
        ALREADY_IMPORTED = "already_imported";
        /// The action requires a second person's approval.
        APPROVAL_REQUIRED = "approval_required";
        /// The certificate has expired.
        CERTIFICATE_EXPIRED = "certificate_expired";
        /// The certificate is revoked.
        CERTIFICATE_REVOKED = "certificate_revoked";
        /// The clock of a certificate's signer is ahead of the cluster's.
        CLOCK_AHEAD = "clock_ahead";
        /// The cluster's clock isn't in the state that the request assumes.
        CLOCK_CONFLICT in crate = "clock_conflict";
        /// The sink has reached its limit of dead letters.
        DEAD_LETTERS_FULL = "dead_letters_full";
        /// The rows of a deleted organization or formation with this ID are still being removed.
        DELETION_IN_PROGRESS in crate = "deletion_in_progress";
        /// The document has a tombstone.
        DOCUMENT_DELETED = "document_deleted";
        /// There is no such document.
        DOCUMENT_NOT_FOUND = "document_not_found";
        /// The formation has reached its organization's document quota.
        DOCUMENT_QUOTA_EXCEEDED = "document_quota_exceeded";
        /// The organization has reached its hourly limit of enrollments.
        ENROLLMENT_QUOTA_EXCEEDED = "enrollment_quota_exceeded";
        /// The command refers to a formation that doesn't exist.
        FORMATION_NOT_FOUND = "formation_not_found";
        /// Events of a suspended formation aren't journaled.
        FORMATION_SUSPENDED = "formation_suspended";
        /// The idempotency key belongs to another request.
        IDEMPOTENCY_KEY_REUSED = "idempotency_key_reused";
        /// The formation's ID violates the rules of [`crate::ids::AppId`].
        INVALID_APP_ID = "invalid_app_id";
        /// The certificate fails validation for storage.
        INVALID_CERTIFICATE = "invalid_certificate";
        /// The display name is empty or too long.
        INVALID_DISPLAY_NAME = "invalid_display_name";
        /// The document key is empty or too long.
        INVALID_DOCUMENT_KEY = "invalid_document_key";
        /// The sink's filter has too many or malformed entries.
        INVALID_FILTER = "invalid_filter";
        /// The role can't be granted in this scope, or to this name.
        INVALID_GRANT = "invalid_grant";
        /// The idempotency key is empty or too long.
        INVALID_IDEMPOTENCY_KEY = "invalid_idempotency_key";
        /// An import contains something that can't be imported.
        INVALID_IMPORT = "invalid_import";
        /// The mesh ID isn't 8 uppercase hex characters.
        INVALID_MESH_ID = "invalid_mesh_id";
        /// A move's receipt or release code is wrong.
        INVALID_MOVE_CODE = "invalid_move_code";
        /// The mesh node's ID violates the rules of [`crate::ids::MeshNodeId`].
        INVALID_NODE_ID = "invalid_node_id";
        /// The organization's ID violates the rules of [`crate::ids::OrgId`].
        INVALID_ORG_ID = "invalid_org_id";
        /// A staged part is empty or too large, or its number is too high.
        INVALID_PART = "invalid_part";
        /// A peer's ID, or one of its addresses, is malformed.
        INVALID_PEER = "invalid_peer";
        /// A seek targets a sequence that is not in the journal.
        INVALID_POSITION = "invalid_position";
        /// The reason is too long, or is required but missing.
        INVALID_REASON = "invalid_reason";
        /// An admission rule exceeds a limit.
        INVALID_RULE = "invalid_rule";
        /// A saved form is empty.
        INVALID_SAVED_FORM = "invalid_saved_form";
        /// A setting is out of its range.
        INVALID_SETTINGS = "invalid_settings";
        /// The sink's ID violates the rules of [`crate::ids::SinkId`].
        INVALID_SINK_ID = "invalid_sink_id";
        /// The sink's destination is malformed.
        INVALID_SINK_TYPE = "invalid_sink_type";
        /// The assembled staged parts are too large, don't match their hash, or have invalid content.
        INVALID_STAGED_BYTES = "invalid_staged_bytes";
        /// There are too many static peers, or one is empty or too long.
        INVALID_STATIC_PEERS = "invalid_static_peers";
        /// The token's label, maximum uses, validity or permissions are out of range.
        INVALID_TOKEN = "invalid_token";
        /// The certificate's signer may not enroll other nodes.
        ISSUER_REFUSED = "issuer_refused";
        /// The organization's journal is full, which applies backpressure to the mesh.
        JOURNAL_FULL = "journal_full";
        /// An enabled sink hasn't acknowledged what would be trimmed.
        JOURNAL_IN_USE = "journal_in_use";
        /// The key was revoked in this formation.
        KEY_REVOKED = "key_revoked";
        /// The key belongs to another node ID.
        KEY_TAKEN = "key_taken";
        /// Another formation has the mesh ID.
        MESH_ID_TAKEN = "mesh_id_taken";
        /// A change depends on a change that isn't committed.
        MISSING_ANCESTOR = "missing_ancestor";
        /// A staged part is missing and must be staged again.
        MISSING_PART = "missing_part";
        /// The step doesn't fit the state of the organization's move.
        MOVE_CONFLICT = "move_conflict";
        /// Another key has the node ID.
        NODE_ID_TAKEN = "node_id_taken";
        /// A removed node can't rejoin with the same ID.
        NODE_REMOVED = "node_removed";
        /// The requested resource doesn't exist.
        NOT_FOUND = "not_found";
        /// The cluster has no settings yet.
        NOT_INITIALIZED = "not_initialized";
        /// The organization is being moved to another cluster, or has been.
        ORGANIZATION_MOVING = "organization_moving";
        /// The target organization doesn't exist.
        ORGANIZATION_NOT_FOUND = "organization_not_found";
        /// Requesters can't approve their own requests.
        OWN_REQUEST = "own_request";
        /// The formation's policy doesn't allow this enrollment method.
        POLICY_FORBIDS = "policy_forbids";
        /// The record's revision differs from the revision that the client specified.
        PRECONDITION_FAILED = "precondition_failed";
        /// A provider's credential has already been used or has expired.
        PROOF_USED = "proof_used";
        /// The organization has reached one of its quotas.
        QUOTA_EXCEEDED = "quota_exceeded";
        /// An encrypted secret isn't bound to the next record version.
        RECORD_VERSION_CONFLICT = "record_version_conflict";
        /// A restored cluster may have undone a revocation, a rotation or an erasure.
        RELEASE_BLOCKED in crate = "release_blocked";
        /// The key has no pending enrollment request.
        REQUEST_NOT_FOUND = "request_not_found";
        /// The request conflicts with a rotation of the formation's credentials.
        ROTATION_CONFLICT = "rotation_conflict";
        /// The provider or the admission rules changed after a device's credential was evaluated.
        RULES_CHANGED = "rules_changed";
        /// A sink's kind can't be changed.
        SINK_TYPE_IMMUTABLE = "sink_type_immutable";
        /// The saved form covers nothing new, or more than is committed.
        STALE_COMPACTION = "stale_compaction";
        /// Another leader has claimed a newer epoch.
        STALE_EPOCH = "stale_epoch";
        /// Another rewrap has started in the meantime, or this one has finished.
        STALE_REWRAP = "stale_rewrap";
        /// The proposer's term doesn't match the term of the log entry.
        STALE_TERM = "stale_term";
        /// The token is unknown, revoked, exhausted or expired.
        TOKEN_REFUSED = "token_refused";
        /// A single command contains too many peers.
        TOO_MANY_PEERS = "too_many_peers";
        /// One command records too many rejections.
        TOO_MANY_REFUSALS = "too_many_refusals";
        /// The formation or this source has reached its limit of pending requests.
        TOO_MANY_REQUESTS = "too_many_requests";
        /// The command requires a newer cluster version; the upgrade has not been finalized yet.
        VERSION_NOT_ENABLED = "version_not_enabled";
    }
}

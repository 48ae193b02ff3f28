//! What the state answers. A refusal is a value, not an error: nothing happened, and why.

use minicbor::{Decode, Encode};

use crate::ids::Epoch;
use crate::record::{
    AdmissionRule, ApiToken, Approval, Certificate, EnrollmentRequest, EnrollmentToken, Formation,
    KeyRewrap, Organization, Provider, RoleBinding, Sink,
};

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[allow(missing_docs, reason = "the variants carry what the command's struct promises")]
pub enum Outcome {
    /// Done; there is nothing to show.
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
    /// Events were journalled: sequences `first..=last` (0, 0 if all were known already).
    #[n(5)]
    Appended {
        #[n(0)]
        first: u64,
        #[n(1)]
        last: u64,
        /// Events that were known already.
        #[n(2)]
        known: u32,
    },
    /// The command was refused and had no effect.
    #[n(6)]
    Refused(#[n(0)] Refusal),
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
        /// `None` where another key has the node id by now, or it was forgotten.
        #[n(0)]
        certificate: Option<Box<Certificate>>,
        /// How many further certificates the ejection revoked.
        #[n(1)]
        others: u32,
    },
    /// So many dead letters were redriven or discarded.
    #[n(12)]
    Letters(#[n(0)] u64),
    /// Re-wrapping has begun.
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
}

/// The reason why a command had no effect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Refusal {
    /// Maps to HTTP and gRPC status.
    #[n(0)]
    pub kind: RefusalKind,
    /// Stable, snake_case; one of [`code::ALL`].
    #[n(1)]
    pub code: String,
    /// For people: what was attempted and what is in the way.
    #[n(2)]
    pub detail: String,
}

/// The classes of refusal, by which a caller decides what to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RefusalKind {
    /// The request can never succeed as it is.
    #[n(0)]
    Invalid,
    /// Something that the command names doesn't exist.
    #[n(1)]
    NotFound,
    /// The command contradicts the current state.
    #[n(2)]
    Conflict,
    /// `If-Match` named another revision.
    #[n(3)]
    PreconditionFailed,
    /// A quota or limit is reached.
    #[n(4)]
    TooMany,
    /// The proposer's term or epoch is outdated.
    #[n(5)]
    Fenced,
    /// Not now: the cluster isn't initialised, or the journal is full.
    #[n(6)]
    Unavailable,
}

impl Refusal {
    /// Builds a refusal.
    pub fn new(kind: RefusalKind, code: &str, detail: impl Into<String>) -> Self {
        Self { kind, code: code.to_owned(), detail: detail.into() }
    }
}

impl From<Refusal> for Outcome {
    fn from(refusal: Refusal) -> Self {
        Outcome::Refused(refusal)
    }
}

/// The stable codes of all refusals. Scripts compare them: a code is never renamed.
pub mod code {
    macro_rules! codes {
        ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
            $($(#[$doc])* pub const $name: &str = $text;)*

            /// All codes in alphabetical order.
            pub const ALL: &[&str] = &[$($name,)*];
        };
    }

    codes! {
        /// The id is in use.
        ALREADY_EXISTS = "already_exists";
        /// The act takes a second person's consent.
        APPROVAL_REQUIRED = "approval_required";
        /// The certificate's time is over.
        CERTIFICATE_EXPIRED = "certificate_expired";
        /// The certificate is revoked.
        CERTIFICATE_REVOKED = "certificate_revoked";
        /// The clock of a certificate's signer is ahead of the cluster's.
        CLOCK_AHEAD = "clock_ahead";
        /// The sink has reached its limit of dead letters.
        DEAD_LETTERS_FULL = "dead_letters_full";
        /// The document has a tombstone.
        DOCUMENT_DELETED = "document_deleted";
        /// There is no such document.
        DOCUMENT_NOT_FOUND = "document_not_found";
        /// The formation holds as many documents as its organisation allows.
        DOCUMENT_QUOTA_EXCEEDED = "document_quota_exceeded";
        /// The organisation has reached its hourly limit of enrolments.
        ENROLLMENT_QUOTA_EXCEEDED = "enrollment_quota_exceeded";
        /// Leader work names a formation that doesn't exist.
        FORMATION_NOT_FOUND = "formation_not_found";
        /// Events of a suspended formation aren't journalled.
        FORMATION_SUSPENDED = "formation_suspended";
        /// The idempotency key belongs to another request.
        IDEMPOTENCY_KEY_REUSED = "idempotency_key_reused";
        /// The formation's id breaks the rules of [`crate::ids::AppId`].
        INVALID_APP_ID = "invalid_app_id";
        /// The certificate breaks a rule for stored certificates.
        INVALID_CERTIFICATE = "invalid_certificate";
        /// The display name is empty or too long.
        INVALID_DISPLAY_NAME = "invalid_display_name";
        /// The document key is empty or too long.
        INVALID_DOCUMENT_KEY = "invalid_document_key";
        /// The sink's filter has too many or malformed entries.
        INVALID_FILTER = "invalid_filter";
        /// The role can't be given in this place, or to this name.
        INVALID_GRANT = "invalid_grant";
        /// The idempotency key is empty or too long.
        INVALID_IDEMPOTENCY_KEY = "invalid_idempotency_key";
        /// The mesh id isn't 8 upper-case hex characters.
        INVALID_MESH_ID = "invalid_mesh_id";
        /// The mesh node's id breaks the rules of [`crate::ids::MeshNodeId`].
        INVALID_NODE_ID = "invalid_node_id";
        /// The organisation's id breaks the rules of [`crate::ids::OrgId`].
        INVALID_ORG_ID = "invalid_org_id";
        /// A staged part is empty, too large or numbered too high.
        INVALID_PART = "invalid_part";
        /// A peer's id, or one of its addresses, is malformed.
        INVALID_PEER = "invalid_peer";
        /// A seek names a sequence that the journal doesn't hold.
        INVALID_POSITION = "invalid_position";
        /// The reason is too long, or missing where one is needed.
        INVALID_REASON = "invalid_reason";
        /// An admission rule breaks a bound.
        INVALID_RULE = "invalid_rule";
        /// A saved form is empty.
        INVALID_SAVED_FORM = "invalid_saved_form";
        /// A setting is out of its range.
        INVALID_SETTINGS = "invalid_settings";
        /// The sink's id breaks the rules of [`crate::ids::SinkId`].
        INVALID_SINK_ID = "invalid_sink_id";
        /// The sink's destination is malformed.
        INVALID_SINK_TYPE = "invalid_sink_type";
        /// Staged parts together are too large, have another hash, or have invalid content.
        INVALID_STAGED_BYTES = "invalid_staged_bytes";
        /// There are too many static peers, or one is empty or too long.
        INVALID_STATIC_PEERS = "invalid_static_peers";
        /// The token's label, uses, time or permissions are out of range.
        INVALID_TOKEN = "invalid_token";
        /// The certificate's signer may not enrol other nodes.
        ISSUER_REFUSED = "issuer_refused";
        /// The organisation's journal has no room; the mesh waits.
        JOURNAL_FULL = "journal_full";
        /// An enabled sink hasn't acknowledged what would be trimmed.
        JOURNAL_IN_USE = "journal_in_use";
        /// The key was revoked in this formation.
        KEY_REVOKED = "key_revoked";
        /// The key belongs to another node id.
        KEY_TAKEN = "key_taken";
        /// Another formation has the mesh id.
        MESH_ID_TAKEN = "mesh_id_taken";
        /// A change depends on a change that isn't committed.
        MISSING_ANCESTOR = "missing_ancestor";
        /// A staged part isn't there; it must be staged again.
        MISSING_PART = "missing_part";
        /// Another key has the node id.
        NODE_ID_TAKEN = "node_id_taken";
        /// A node that was removed can't come back under its id.
        NODE_REMOVED = "node_removed";
        /// What the request names doesn't exist.
        NOT_FOUND = "not_found";
        /// The cluster has no settings yet.
        NOT_INITIALIZED = "not_initialized";
        /// The organisation in which to act doesn't exist.
        ORGANIZATION_NOT_FOUND = "organization_not_found";
        /// The requester can't be the second person.
        OWN_REQUEST = "own_request";
        /// The formation's policy doesn't admit on these grounds.
        POLICY_FORBIDS = "policy_forbids";
        /// The record's revision differs from the revision that the client named.
        PRECONDITION_FAILED = "precondition_failed";
        /// A provider's proof was used before, or its time is over.
        PROOF_USED = "proof_used";
        /// The organisation has reached one of its quotas.
        QUOTA_EXCEEDED = "quota_exceeded";
        /// A sealed secret isn't bound to the next record version.
        RECORD_VERSION_CONFLICT = "record_version_conflict";
        /// No request of this key waits for an operator.
        REQUEST_NOT_FOUND = "request_not_found";
        /// The provider or the admission rules changed after a device's proof was judged.
        RULES_CHANGED = "rules_changed";
        /// A sink can't become one of another kind.
        SINK_TYPE_IMMUTABLE = "sink_type_immutable";
        /// The saved form covers nothing new, or more than is committed.
        STALE_COMPACTION = "stale_compaction";
        /// Another leader has claimed a newer epoch.
        STALE_EPOCH = "stale_epoch";
        /// Another re-wrapping of sealed secrets has begun since, or this one is finished.
        STALE_REWRAP = "stale_rewrap";
        /// The proposer's term isn't its entry's.
        STALE_TERM = "stale_term";
        /// The token is unknown, revoked, used up or out of time.
        TOKEN_REFUSED = "token_refused";
        /// One command remembers too many peers.
        TOO_MANY_PEERS = "too_many_peers";
        /// One command records too many refusals.
        TOO_MANY_REFUSALS = "too_many_refusals";
        /// As many requests wait as may, in the formation or from this source.
        TOO_MANY_REQUESTS = "too_many_requests";
        /// The command needs a newer cluster version: an upgrade isn't finished yet.
        VERSION_NOT_ENABLED = "version_not_enabled";
    }
}

//! The table of all key spaces.
//!
//! Every replicated row belongs to a [`Space`]. Its full key in the store is the space's byte followed by
//! the key documented below, which [`crate::keys`] builds. [`crate::codec::Key`] escapes and terminates
//! each text component (`org`, `app`, `document`), so that components can't run into each other and an
//! organization's rows form one contiguous range. Numbers are big-endian, so key order is numeric order.
//!
//! Several kinds of rows can share a space. `keys/kinds/table.rs` declares all of them.

use thiserror::Error;

/// Column families, which group rows with similar write, compaction and deletion patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// Small records that requests read by key.
    Records,
    /// The journal: appended, read in order, trimmed from the front.
    Journal,
    /// Document bytes and the index of change hashes.
    Documents,
}

impl Family {
    /// All families, in the order in which snapshots write them.
    pub const ALL: [Family; 3] = [Family::Records, Family::Journal, Family::Documents];

    /// The stable name used in column family names and snapshot headers.
    pub const fn name(self) -> &'static str {
        match self {
            Family::Records => "records",
            Family::Journal => "journal",
            Family::Documents => "documents",
        }
    }
}

macro_rules! spaces {
    ($($(#[$doc:meta])* $name:ident = $byte:literal in $family:ident, $label:literal;)*) => {
        /// A key space, which determines the kind of row that a key refers to.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Space { $($(#[$doc])* $name = $byte,)* }

        impl Space {
            /// All spaces in key order.
            pub const ALL: &'static [Space] = &[$(Space::$name,)*];

            /// The first byte of every stored key of this space.
            pub const fn byte(self) -> u8 { self as u8 }

            /// The space of a stored key's first byte, `None` for a byte this build doesn't know.
            pub const fn from_byte(byte: u8) -> Option<Space> {
                match byte { $($byte => Some(Space::$name),)* _ => None }
            }

            /// The column family that holds this space.
            pub const fn family(self) -> Family {
                match self { $(Space::$name => Family::$family,)* }
            }

            /// The name shown to operators.
            pub const fn name(self) -> &'static str {
                match self { $(Space::$name => $label,)* }
            }
        }
    };
}

// Bytes are never reused: a retired space keeps its number as a comment here.
spaces! {
    /// key: a [`crate::record::ClusterKey`] byte; value: the cluster's settings, epoch and clock. Since version 9,
    /// also the rows of [`crate::keys::OwnedRow`].
    Cluster = 0x01 in Records, "cluster";
    /// key: node ID (16 hexadecimal digits as text); value: [`crate::record::RemovedNode`]: retired IDs.
    RemovedNode = 0x02 in Records, "removed_node";
    /// key: `org`; value: [`crate::record::OrganizationRow`].
    Organization = 0x10 in Records, "organization";
    /// key: `org`; value: [`crate::record::OrganizationCounters`]: totals for checking quotas and
    /// positions. Outlives the organization, so that one re-created with the same ID never reuses a sequence.
    OrganizationCounters = 0x11 in Records, "organization_counters";
    /// key: `org app`; value: [`crate::record::Formation`].
    Formation = 0x12 in Records, "formation";
    /// key: `org app`; value: [`crate::record::SealedSecret`]: the formation's genesis. Since version 9, also
    /// [`crate::keys::application_key`].
    Genesis = 0x13 in Records, "genesis";
    /// key: mesh ID (8 ASCII bytes); value: [`crate::record::MeshIdOwner`]. Mesh IDs are unique in the cluster.
    MeshId = 0x14 in Records, "mesh_id";
    /// key: `org app` + peer ID; value: [`crate::record::Peer`]: where a mesh node was last seen. Since version 9,
    /// a formation's peers are followed by its links, collection policies, document requests, document totals and
    /// the presence of its devices.
    Peer = 0x15 in Records, "peer";
    /// key: `org app node`; value: [`crate::record::Certificate`]: the newest one of that mesh node.
    Certificate = 0x16 in Records, "certificate";
    /// key: `org app` + subject key (32 bytes); value: the mesh node's ID as text. A key has one node ID.
    CertificateSubject = 0x17 in Records, "certificate_subject";
    /// key: `org app` + subject key (32 bytes); value: [`crate::record::Revocation`]. Deleted only with the
    /// formation.
    Revocation = 0x18 in Records, "revocation";
    /// key: `org app` + issuer's key (32 bytes) + `node`; value: empty. Certificates that the authority
    /// didn't sign.
    DelegatedCertificate = 0x19 in Records, "delegated_certificate";
    /// key: `org` + token ID; value: [`crate::record::EnrollmentToken`].
    EnrollmentToken = 0x1a in Records, "enrollment_token";
    /// key: `org app` + token ID; value: empty. A formation's tokens.
    FormationToken = 0x1b in Records, "formation_token";
    /// key: `org app` + subject key (32 bytes); value: [`crate::record::EnrollmentRequest`].
    EnrollmentRequest = 0x1c in Records, "enrollment_request";
    /// key: `org app` + be32 [`crate::record::Due`] + be64 time in ms + node ID or public key;
    /// value: empty. Schedules expiries and removals.
    EnrollmentDue = 0x1d in Records, "enrollment_due";
    /// key: `org app`; value: [`crate::record::EnrollmentCounters`]: totals for checking a formation's limits.
    EnrollmentCounters = 0x1e in Records, "enrollment_counters";
    /// key: `org`; value: [`crate::record::EnrollmentWindow`]: the enrollments of the last hour.
    EnrollmentWindow = 0x1f in Records, "enrollment_window";
    /// key: `org` + sink ID; value: [`crate::record::Sink`].
    Sink = 0x20 in Records, "sink";
    /// key: `org` + sink ID; value: [`crate::record::SealedSecret`]: the sink's credentials.
    SinkCredentials = 0x21 in Records, "sink_credentials";
    /// key: `org` + sink ID; value: [`crate::record::Cursor`].
    Cursor = 0x22 in Records, "cursor";
    /// key: `org` + sink ID + be64 sequence; value: [`crate::record::DeadLetter`].
    DeadLetter = 0x23 in Records, "letter";
    /// key: as above; value: [`crate::record::JournalRow`] of that one event.
    DeadLetterEvent = 0x24 in Journal, "letter_event";
    /// key: `org` + sink ID; value: [`crate::record::SinkHistory`]. Since version 9, also
    /// [`crate::keys::sink_decoding`], [`crate::keys::sink_coverage`] and [`crate::keys::discarded_event`].
    SinkHistory = 0x25 in Records, "sink_history";
    /// key: node ID (16 hexadecimal digits as text); value: [`crate::record::NodeKeys`]: which keys a node
    /// can use.
    NodeKeys = 0x28 in Records, "node_keys";
    /// key: `org app` + [`crate::record::source_network`]; value: its number of pending requests, at least 1.
    EnrollmentSource = 0x29 in Records, "enrollment_source";
    /// key: `org app node`; value: the most recently revoked key (32 bytes) of this node ID. Deleted only
    /// with the formation.
    RevokedNode = 0x2a in Records, "revoked_node";
    /// key: be16 [`crate::record::Formation::mesh_slot`]; value: [`crate::record::MeshIdOwner`],
    /// the slot's formation.
    MeshSlot = 0x2b in Records, "mesh_slot";
    /// key: lowercased `org`; value: the organization's ID in its original case. Only for organizations
    /// created since version 6.
    OrganizationName = 0x2c in Records, "organization_name";
    /// key: [`crate::keys::shared_port_key`]; value: [`crate::record::SealedSecret`]: the gateway's private key on
    /// the shared port. Never deleted, because devices are configured with the public key. Since version 8.
    SharedPortKey = 0x2d in Records, "shared_port_key";
    /// key: `principal key`; value: [`crate::record::IdempotencyRecord`].
    Idempotency = 0x30 in Records, "idempotency";
    /// key: be64 expiry time in ms + `principal key`; value: empty. Finds expired records in O(1).
    IdempotencyExpiry = 0x31 in Records, "idempotency_expiry";
    /// key: `owner id`; value: [`crate::record::Provider`]. The owner is `org`, or the empty component for
    /// the platform.
    Provider = 0x32 in Records, "provider";
    /// key: `owner id`; value: [`crate::record::SealedSecret`]: the provider's secret.
    ProviderSecret = 0x33 in Records, "provider_secret";
    /// key: `owner id`; value: [`crate::record::RoleBinding`].
    RoleBinding = 0x34 in Records, "role_binding";
    /// key: the provider's `owner id` + 1 for a group or 0 + `name binding`; value: a copy of the binding,
    /// indexed by grantee.
    GranteeRole = 0x35 in Records, "grantee_role";
    /// key: `owner id`; value: [`crate::record::ApiToken`].
    ApiToken = 0x36 in Records, "api_token";
    /// key: `owner id`; value: [`crate::record::Session`].
    Session = 0x37 in Records, "session";
    /// key: `org`; value: the be64 log index at which the rule was enabled, or empty before version 8.
    /// Organizations in which dangerous actions require two people.
    TwoPersonRule = 0x38 in Records, "two_person_rule";
    /// key: `org id`; value: [`crate::record::Approval`].
    Approval = 0x39 in Records, "approval";
    /// key: a credential's hash in hexadecimal; value: empty. Used provider credentials that have not expired.
    UsedProof = 0x3a in Records, "used_proof";
    /// key: be64 time in ms + a space's byte + a key in that space; value: empty. Rows scheduled for purging.
    /// The key 0 holds the time up to which rows have been purged.
    Expiry = 0x3b in Records, "expiry";
    /// key: `org` + rule ID; value: [`crate::record::AdmissionRule`].
    AdmissionRule = 0x3c in Records, "admission_rule";
    /// key: `org`; value: the log index of the last change to any of the organization's admission rules.
    RulesRevision = 0x3d in Records, "rules_revision";
    /// key: `owner id` of a platform record + the byte of its space; value: a list of
    /// [`crate::record::Sponsor`]. Since version 8.
    Sponsors = 0x3f in Records, "sponsors";
    /// key: chain (`org`, or the empty component for the cluster's chain) + be64 number; value:
    /// [`crate::record::AuditEntry`].
    Audit = 0x40 in Records, "audit";
    /// key: chain; value: [`crate::record::AuditHead`], for a chain whose head isn't in an organization's row.
    AuditHead = 0x41 in Records, "audit_head";
    /// key: the cluster's chain + `audit`; value: [`crate::record::SealedSecret`]: the key that signs checkpoints.
    AuditKey = 0x42 in Records, "audit_key";
    /// key: chain + [`crate::record::AuditMark`]; value: the number of an audit entry.
    AuditMark = 0x43 in Records, "audit_mark";
    /// key: chain; value: [`crate::record::Forwarding`].
    Forwarding = 0x44 in Records, "forwarding";
    /// key: chain + `audit`; value: [`crate::record::SealedSecret`]: audit forwarding credentials. Since
    /// version 9, also [`crate::keys::notifier_secret`].
    ForwardingCredentials = 0x45 in Records, "forwarding_credentials";
    /// key: owner (encoded like a chain) + be64 log index; value: [`crate::record::Job`].
    Job = 0x46 in Records, "job";
    /// key: `org`; value: [`crate::record::HistoryUsage`]. Since version 8.
    HistoryUsage = 0x47 in Records, "history_usage";
    /// key: `owner id` of a session; value: [`crate::record::SealedSecret`]: its provider's tokens, or its
    /// certificates. Since version 8, like the next four.
    SessionSecret = 0x48 in Records, "session_secret";
    /// key: the provider's `owner id` + `subject`; value: [`crate::record::Account`].
    Account = 0x49 in Records, "account";
    /// key: the provider's `owner id`; value: [`crate::record::Directory`].
    Directory = 0x4a in Records, "directory";
    /// key: the provider's `owner id` + 0 for a user or 1 for a group + `id`; value:
    /// [`crate::record::DirectoryEntry`].
    DirectoryEntry = 0x4b in Records, "directory_entry";
    /// key: the provider's `owner id` + a [`crate::record::DirectoryIndex`] byte + `value id`; value: empty.
    DirectoryIndex = 0x4c in Records, "directory_index";
    /// key: `org` + be64 creation time in the old store + [`crate::record::ImportKey`]; value:
    /// [`crate::record::ImportMark`]. The key `org` holds the number of the chain's last imported audit entry. Never
    /// deleted. Since version 8.
    Imported = 0x4e in Records, "imported";
    /// key: `org` + be64 last sequence of the row; value: [`crate::record::JournalRow`].
    Journal = 0x50 in Journal, "journal";
    /// key: `org`; value: [`crate::record::IngressCursor`]. Outlives the organization, so that one re-created
    /// with the same ID doesn't accept old messages again. Since version 8, like the next three.
    IngressCursor = 0x58 in Records, "ingress_cursor";
    /// key: `org` + be64 ID; value: [`crate::record::IngressCommand`], until its result is published.
    IngressQueue = 0x59 in Records, "ingress_queue";
    /// key: `org` + be64 ID; value: [`crate::record::IngressCommand`]: a dead letter.
    IngressDeadLetter = 0x5a in Records, "ingress_letter";
    /// key: `org`, or the empty component for the connection; value: [`crate::record::IngressHealth`].
    IngressHealth = 0x5b in Records, "ingress_health";
    /// key: `org app document`; value: [`crate::record::Document`].
    Document = 0x60 in Records, "document";
    /// key: `org app document` + be64 document sequence of the first change; value:
    /// [`crate::record::ChangeRow`].
    DocumentChange = 0x61 in Documents, "document_change";
    /// key: `org app document` + be32 part; value: up to 1 MiB of the document's saved form, or of a
    /// checkpoint at its floor.
    DocumentBase = 0x62 in Documents, "document_base";
    /// key: `org app document` + 32-byte change hash; value: be64 document sequence, then a
    /// [`crate::record::Arrival`] if known. Outlives the journal; deleted by history retention, and with a forgotten
    /// document. Since version 9, also the queue of [`crate::keys::deletion`].
    ChangeIndex = 0x63 in Documents, "change_index";
    /// key: `org app document` + event ID (32 bytes), or before version 9, `org app` + event ID; value: empty. Snapshots
    /// and tombstones, which are not identified by a change hash. A document with a floor gets rows only for tombstones.
    /// The key `org app document` holds the [`crate::record::DocumentNotes`]. Keys with an empty `app` are
    /// [`crate::keys::deleted_formation`], [`crate::keys::leftover`] and [`crate::keys::deleted_sink`].
    EventIndex = 0x64 in Documents, "event_index";
    /// key: `org app document` + 32-byte staging ID + be32 part; value: one part of a payload too
    /// large for one command, kept until used.
    ChangePart = 0x65 in Documents, "change_part";
    /// key: `org app document` + be32 part; value: up to 1 MiB of the document's checkpoint. Since version 8.
    /// Since version 9, also [`crate::keys::past_version`].
    DocumentCheckpoint = 0x66 in Documents, "document_checkpoint";
}

/// All key spaces whose values are [`crate::record::SealedSecret`]s, in key order.
///
/// A rewrap scans only these, so an encrypted secret in any other space would be lost when its old key is
/// removed. Their keys start with `org` and the ID of the record that the secret belongs to.
pub const SEALED: &[Space] = &[
    Space::Genesis,
    Space::SinkCredentials,
    Space::SharedPortKey,
    Space::ProviderSecret,
    Space::AuditKey,
    Space::ForwardingCredentials,
    Space::SessionSecret,
];

/// A row could not be read because the store is corrupt or unavailable. The node stops applying and exits.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The store failed.
    #[error("could not read the {space} row from the store")]
    Store {
        /// Name of the key space.
        space: &'static str,
        /// The store's error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The stored bytes are not what this build writes.
    #[error("could not decode the {space} row: {reason}")]
    Decode {
        /// Name of the key space.
        space: &'static str,
        /// The decoder's error message.
        reason: String,
    },
}

/// Reads rows of one consistent view of the state.
pub trait Reader {
    /// Passes the value under `key` to `see`, and returns whether the row exists.
    fn look(&self, space: Space, key: &[u8], see: &mut dyn FnMut(&[u8]))
    -> Result<bool, ReadError>;

    /// Returns a copy of the value under `key`, or `None` if there is no row.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let mut value = None;
        self.look(space, key, &mut |bytes| value = Some(bytes.to_vec()))?;
        Ok(value)
    }

    /// Whether there is a row under `key`.
    fn has(&self, space: Space, key: &[u8]) -> Result<bool, ReadError> {
        self.look(space, key, &mut |_| {})
    }

    /// Visits rows with `start <= key < end` in key order until `visit` returns `false`.
    ///
    /// `reverse` visits the same rows from the last to the first.
    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError>;
}

//! What is stored. One file per subject; every type here has golden bytes in `tests/golden`.

mod audit;
mod certificate;
mod cluster;
mod delivery;
mod document;
mod enrollment;
mod formation;
mod idempotency;
mod journal;
mod letter;
mod membership;
mod organization;
mod sealing;
mod secret;
mod sink;

pub use audit::{AuditAction, AuditEntry, AuditHead};
pub use certificate::{
    CERTIFICATE_BYTES_MAX, CERTIFICATE_RETENTION_MS, Certificate, Grounds, REASON_BYTES_MAX,
    Revocation, Tier, permission, renew_after,
};
pub use cluster::{
    ClusterClock, ClusterEpoch, ClusterKey, ClusterOrigin, ClusterSettings, Upgrade,
};
pub use delivery::{ATTEMPTS_KEPT, Attempt, Halt, HaltCause, SinkHistory, Trouble};
pub use document::{ChangeRow, Document, DocumentSummary, StoredChange};
pub use enrollment::{
    DENIED_PER_FORMATION_MAX, Due, EnrollmentCounters, EnrollmentMinute, EnrollmentRequest,
    EnrollmentSettings, EnrollmentToken, EnrollmentWindow, MeshAccess, REQUEST_RETENTION_MS,
    REQUESTS_PER_FORMATION_MAX, REQUESTS_PER_SOURCE_MAX, TOKEN_LABEL_BYTES_MAX,
    TOKENS_PER_FORMATION_MAX, source_network,
};
pub use formation::{
    EnrollmentPolicy, Formation, FormationStatus, MESH_SLOTS_MAX, MeshIdOwner,
    PEER_ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX, PEERS_PER_FORMATION_MAX, Peer, PeerDialect,
    STATIC_PEERS_MAX,
};
pub use idempotency::IdempotencyRecord;
pub use journal::{EventKind, EventRun, JournalEvent, JournalRow, RunEvent, event_id};
pub use letter::{
    ANSWER_BYTES_MAX, DeadLetter, LETTER_BYTES_MAX, LETTERS_MAX, LetterChoice, LetterCount,
    LetterState,
};
pub use membership::RemovedNode;
pub use organization::{Organization, OrganizationCounters, OrganizationQuotas, OrganizationRow};
pub use sealing::{KeyRewrap, NodeKeys};
pub use secret::SealedSecret;
pub use sink::{
    CURSOR_RANGES_MAX, Cursor, DeliveryOrder, FILTER_ENTRIES_MAX, SINK_SETTINGS_BYTES_MAX,
    SINK_TEXT_BYTES_MAX, Sink, SinkFilter, SinkKind, SinkStart,
};

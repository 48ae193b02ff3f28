//! What was observed rather than asked for.

use serde::{Deserialize, Serialize};

/// Whether a tenant, or one of its records, was seen to exist.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntitySeen {
    /// The tenant; its name is never used again.
    pub tenant: String,
    /// The name of the tenant's record; empty for the tenant itself.
    pub entity: String,
    /// `make`, `look` or `delete`.
    pub step: String,
    /// Whether the read found the entity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub present: Option<bool>,
    /// The log index that the answer reflects; missing where it isn't exact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<u64>,
    /// The request's id, which the audit log repeats.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
}

/// A device that asks to be enrolled with a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrollment {
    /// The token's id.
    pub token: String,
    /// How many devices the token admits.
    pub uses_max: usize,
    /// The device: each has a key of its own.
    pub device: String,
    /// What was answered instead of a certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An event at a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The sink at which the event arrived.
    pub sink: String,
    /// The event's identity.
    pub event: String,
    /// The document that the event belongs to.
    pub document: String,
    /// `change`, `snapshot` or `tombstone`.
    pub kind: String,
    /// The change's hash.
    pub change: String,
    /// The event's position in the organisation's journal.
    pub sequence: u64,
    /// The event's place in the document's own order.
    pub document_sequence: u64,
    /// Hash of the delivered bytes.
    pub body: String,
    /// Hash of a snapshot's content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// The leader's epoch, where the sink is told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// The gateway node that sent the event, where the sink can tell.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub from: String,
    /// Whether the sender was told that the event arrived.
    pub acknowledged: bool,
    /// Whether the event's time is the delivery's: some sinks are read at the end.
    pub live: bool,
}

/// A sink's cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CursorSeen {
    /// The sink whose cursor was read.
    pub sink: String,
    /// Every event up to here is acknowledged.
    pub acknowledged: u64,
    /// Ranges above that are acknowledged too; both ends included.
    #[serde(default)]
    pub ahead: Vec<(u64, u64)>,
    /// The epoch that wrote the cursor.
    pub epoch: u64,
    /// The log index that the answer reflects.
    pub log: u64,
}

/// What a mesh node has written into one document, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The mesh node.
    pub node: String,
    /// The key of the written document.
    pub document: String,
    /// The hashes of the changes, oldest first.
    pub changes: Vec<String>,
}

/// A latest-only document after all writes, on its device and in the API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentSeen {
    /// The document's key.
    pub document: String,
    /// The heads on the device, sorted.
    pub held: Vec<String>,
    /// The heads in the API, sorted.
    pub shown: Vec<String>,
    /// Hash of the content in the API.
    pub content: String,
    /// Whether the API marks the document diverged.
    pub diverged: bool,
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSeen {
    /// The node id that the cluster knows the member by.
    pub node: String,
    /// The node's name, such as `n1`.
    pub name: String,
    /// `leader`, `follower`, `candidate`, `learner` or `down`.
    pub role: String,
    /// The Raft term that the node reports.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The hash of the node's state at the index `applied`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
}

/// Entries of an audit chain as one node has them, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPage {
    /// The organisation; empty for the cluster's own chain.
    pub chain: String,
    /// The node that was asked.
    pub node: String,
    /// All entries from the first on.
    pub entries: Vec<AuditEntry>,
}

/// An entry of an audit chain, as the API shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Position in the chain.
    pub number: u64,
    /// Unix time in ms at which the entry was written.
    pub timestamp_ms: u64,
    /// The log index of the command that wrote the entry.
    pub index: u64,
    /// The caller that the entry is attributed to.
    pub actor: AuditActor,
    /// What was done or attempted.
    pub action: String,
    /// The action as the hash covers it; older builds don't say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action_number: Option<u64>,
    /// What changed and why: each with `name`, `value` and perhaps `before`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<std::collections::BTreeMap<String, String>>,
    /// The resource that the action was aimed at.
    pub target: String,
    /// `done` or a refusal's code.
    pub result: String,
    /// How many refusals the entry counts.
    pub count: u32,
    /// Hash of the entry before.
    pub previous: String,
    /// The entry's hash, which the checker computes again.
    pub hash: String,
}

/// The caller behind an audit entry, as the API shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditActor {
    /// The name under which the caller was authenticated.
    pub principal: String,
    /// The client's address.
    pub source: String,
    /// The request's id.
    pub request_id: String,
    /// How the principal signed in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// A place where secrets were looked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryScan {
    /// Where: `disk of n1`, `frames between nodes`, `log of n2`.
    pub place: String,
    /// Bytes that were looked at.
    pub bytes: u64,
    /// Secrets that were found, by name.
    pub found: Vec<String>,
    /// Whether the search found a text known to be there in clear. Otherwise the search proves
    /// nothing.
    pub control: bool,
}

/// Something that a process of the product did and never should.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSeen {
    /// The name of the node whose process misbehaved.
    pub node: String,
    /// `ended` or `panicked`.
    pub event: String,
    /// Exit code or message.
    pub detail: String,
    /// Whether a fault that was installed explains the event.
    pub excused: bool,
}

/// A fault: `invoke` when it begins, then `ok` (installed), `fail` (skipped) or `info`
/// (indeterminate).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSeen {
    /// Which entry of the schedule.
    pub number: usize,
    /// The fault's class, as in the catalogue.
    pub class: String,
    /// The fault and its targets in words, or why the fault was skipped.
    pub detail: String,
    /// `begin` or `end`.
    pub step: String,
}

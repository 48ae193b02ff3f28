//! Event payloads for observations, as opposed to register operations.

use serde::{Deserialize, Serialize};

use super::Images;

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
    /// The log index that the response reflects; absent if it isn't exact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<u64>,
    /// The request ID, which also appears in the audit log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
}

/// A device's request to enroll with a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrollment {
    /// The token's ID.
    pub token: String,
    /// How many devices the token admits.
    pub uses_max: usize,
    /// The device. Each device has its own key.
    pub device: String,
    /// The error returned instead of a certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An event at a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The sink at which the event arrived.
    pub sink: String,
    /// The event's ID.
    pub event: String,
    /// The document that the event belongs to.
    pub document: String,
    /// `change`, `snapshot` or `tombstone`.
    pub kind: String,
    /// The change's hash.
    pub change: String,
    /// The event's position in the organization's journal.
    pub sequence: u64,
    /// The event's sequence number within its document.
    pub document_sequence: u64,
    /// Hash of the delivered bytes.
    pub body: String,
    /// Hash of a snapshot's content, or of the event's `after` unless that is null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// Present if the sink has the payload `state`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<Images>,
    /// The leader's epoch, if the sink receives it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// The gateway node that sent the event, if the sink can determine it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub from: String,
    /// Whether the sink acknowledged the event.
    pub acknowledged: bool,
    /// Whether the event was recorded at delivery time. Some sinks are only read back at the end of the run.
    pub live: bool,
}

/// A sink's cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CursorSeen {
    /// The sink whose cursor was read.
    pub sink: String,
    /// Every event up to this sequence number is acknowledged.
    pub acknowledged: u64,
    /// Later ranges that are also acknowledged, with inclusive bounds.
    #[serde(default)]
    pub ahead: Vec<(u64, u64)>,
    /// The epoch that wrote the cursor.
    pub epoch: u64,
    /// The log index that the response reflects.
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

/// A node's self-reported status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSeen {
    /// The member's node ID.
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

/// One node's copy of an audit chain, oldest entry first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPage {
    /// The organization; empty for the cluster's own chain.
    pub chain: String,
    /// The node that was queried.
    pub node: String,
    /// All entries, starting with the first.
    pub entries: Vec<AuditEntry>,
}

/// An entry of an audit chain, as returned by the API.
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
    /// The action's number, which is what the hash covers. Older builds don't return it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action_number: Option<u64>,
    /// What changed and why. Each item has `name`, `value` and optionally `before`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<std::collections::BTreeMap<String, String>>,
    /// The resource that the action targeted.
    pub target: String,
    /// `done`, or the error code of a rejection.
    pub result: String,
    /// Number of rejections that the entry represents.
    pub count: u32,
    /// Hash of the previous entry.
    pub previous: String,
    /// The entry's hash, which the checker recomputes.
    pub hash: String,
}

/// The caller of an audit entry, as returned by the API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditActor {
    /// The name under which the caller was authenticated.
    pub principal: String,
    /// The client's address.
    pub source: String,
    /// The request ID.
    pub request_id: String,
    /// How the principal signed in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// The result of scanning one location for secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryScan {
    /// The location: `disk of n1`, `frames between nodes`, `log of n2`.
    pub place: String,
    /// Number of bytes scanned.
    pub bytes: u64,
    /// Secrets that were found, by name.
    pub found: Vec<String>,
    /// Whether the scan found a control string that is known to be there in plaintext. If not, the scan
    /// proves nothing.
    pub control: bool,
}

/// An exit or panic of a gateway process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSeen {
    /// The name of the node whose process misbehaved.
    pub node: String,
    /// `ended`, `panicked`, or `started` if the process should have refused to.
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
    /// The fault's number in the schedule.
    pub number: usize,
    /// The fault's class name.
    pub class: String,
    /// A description of the fault and its targets, or the reason it was skipped.
    pub detail: String,
    /// `begin` or `end`.
    pub step: String,
}

/// The status of a formation whose device writes in bursts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CompletenessSeen {
    /// The status, as the API names it.
    pub status: String,
    /// The number of stored documents right afterward.
    pub documents: u64,
    /// The number of documents in each burst.
    pub burst: u64,
    /// The frames that the device has pushed since it was given its latest burst, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pushed: Option<u64>,
}

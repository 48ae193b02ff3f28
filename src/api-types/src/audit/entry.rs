//! An audit entry as JSON: the same in answers, exports and forwarded events, and enough to recompute its hash.

use peat_gateway_state::audit::chain_name;
use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::record::{AuditAction, AuditDetail, AuditEntry};
use peat_gateway_state::{Actor, codec};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

/// An entry of an audit chain. `hash` = SHA-256(previous hash ‖ CBOR of the entry's content).
#[derive(Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntryView {
    /// The audit chain's name: the organisation's id, or `cluster`.
    pub chain: String,
    /// Position in the chain, from 1, without gaps.
    pub number: u64,
    /// Unix time in ms at which the entry was written.
    pub timestamp_ms: u64,
    /// The Raft log index of the command that wrote the entry.
    pub index: u64,
    /// `index` as 16 hexadecimal digits, by which other answers refer to this entry.
    pub audit_id: String,
    /// The caller that the entry is attributed to.
    pub actor: ActorView,
    /// The requested action in snake_case, such as `create_organization`.
    pub action: String,
    /// The number that stands for the action when an entry's hash is computed.
    pub action_number: u8,
    /// The resource acted on, such as `formation/acme/alpha` or `certificate/acme/alpha/drone-7`.
    /// With the action `refused`: the request, and for devices the formation.
    /// `GET /cluster/snapshot` with the result `done` is a download of the whole state.
    pub target: String,
    /// `done`, or the code of the refusal.
    pub result: String,
    /// How many refusals or reads this entry counts; 1 for everything else.
    pub count: u32,
    /// Further facts, such as changed fields and the caller's reason; absent if none were recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Vec<AuditDetailView>>,
    /// Hash of the entry before, hexadecimal; zeros for the first.
    pub previous: String,
    /// Hash of this entry, hexadecimal.
    pub hash: String,
}

/// The caller behind an audit entry.
#[derive(Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ActorView {
    /// A person, an API token, `admin`, `loopback`, `anonymous` or `node:<id>`.
    pub principal: String,
    /// The client's address; empty for nodes.
    pub source: String,
    /// The request's id; empty for nodes.
    pub request_id: String,
    /// How the person signed in, or which proof the device showed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// One fact in an entry, such as a reason or a field that changed.
#[derive(Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditDetailView {
    /// The name of the fact or field.
    name: String,
    /// The value after the request; empty where there is none.
    value: String,
    /// The value before the request, if the request changed the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<String>,
}

impl AuditEntryView {
    /// Shows an entry of a chain.
    pub fn of(chain: Option<&OrgId>, entry: AuditEntry) -> Self {
        let Actor { principal, source, request_id, method } = entry.actor;
        let detail = |AuditDetail { name, value, before }| AuditDetailView { name, value, before };
        Self {
            chain: chain_name(chain).to_owned(),
            number: entry.number,
            timestamp_ms: entry.time,
            index: entry.index,
            audit_id: audit_id(entry.index),
            actor: ActorView { principal, source, request_id, method },
            action: action_word(entry.action),
            action_number: codec::decode(&codec::encode(&entry.action))
                .expect("actions are stored as small numbers"),
            target: entry.target,
            result: entry.result,
            count: entry.count,
            details: entry.details.map(|details| details.into_iter().map(detail).collect()),
            previous: entry.previous.to_string(),
            hash: entry.hash.to_string(),
        }
    }

    /// Returns the stored form. The error completes "entry N …".
    pub fn stored(self) -> Result<AuditEntry, &'static str> {
        let action = action_of(self.action_number)
            .ok_or("has an action that this build doesn't know; use a newer one")?;
        // People read the word and the id, but the hash covers only the numbers.
        if action_word(action) != self.action || audit_id(self.index) != self.audit_id {
            return Err("was altered: its action or audit_id contradicts its numbers");
        }
        let hash = |text: &str| {
            hex::FromHex::from_hex(text).map(Hash32).map_err(|_| "has a malformed hash")
        };
        let ActorView { principal, source, request_id, method } = self.actor;
        let detail = |AuditDetailView { name, value, before }| AuditDetail { name, value, before };
        Ok(AuditEntry {
            number: self.number,
            time: self.timestamp_ms,
            index: self.index,
            actor: Actor { principal, source, request_id, method },
            action,
            target: self.target,
            result: self.result,
            count: self.count,
            previous: hash(&self.previous)?,
            hash: hash(&self.hash)?,
            details: self.details.map(|details| details.into_iter().map(detail).collect()),
        })
    }
}

/// Returns details as one line for people: `enrollment_policy: strict → open; reason: exercise`.
pub fn summary(details: &[AuditDetailView]) -> String {
    let or_none = |text: &str| if text.is_empty() { "none".to_owned() } else { text.to_owned() };
    let parts = details.iter().map(|AuditDetailView { name, value, before }| match before {
        Some(before) => format!("{name}: {} → {}", or_none(before), or_none(value)),
        None => format!("{name}: {}", or_none(value)),
    });
    parts.collect::<Vec<_>>().join("; ")
}

/// Names the entry of the command at a log index.
pub fn audit_id(index: u64) -> String {
    format!("{index:016x}")
}

/// Returns the actions that this build knows, with their numbers.
pub fn actions() -> impl Iterator<Item = (u8, AuditAction)> {
    (0..=u8::MAX).filter_map(|number| Some((number, action_of(number)?)))
}

/// Returns the name of an action in the API.
pub fn action_word(action: AuditAction) -> String {
    json!(action).as_str().unwrap_or_default().to_owned()
}

fn action_of(number: u8) -> Option<AuditAction> {
    codec::decode(&codec::encode(&number)).ok()
}

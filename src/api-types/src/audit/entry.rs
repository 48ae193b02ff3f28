//! The JSON form of an audit entry. It is the same in responses, exports and forwarded events, and contains
//! everything needed to recompute the entry's hash.

use peat_gateway_state::Actor;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::record::{AuditAction, AuditDetail, AuditEntry};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use super::enrollment::{AuditDecision, AuditDecisionApproved, AuditDecisionDenied};
use super::enrollment::{app_id, decision, identity};

/// An entry of an audit chain. `hash` = SHA-256(previous hash ‖ CBOR of the entry's content).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntryView {
    /// The audit chain's name: the organization ID, or `cluster`.
    pub chain: String,
    /// Position in the chain, starting at 1, without gaps.
    pub number: u64,
    /// Unix time in ms at which the entry was written.
    pub timestamp_ms: u64,
    /// The Raft log index of the command that wrote the entry.
    pub index: u64,
    /// `index` as 16 hexadecimal digits. Other responses use it to refer to this entry.
    pub audit_id: String,
    /// The caller that the entry is attributed to.
    pub actor: ActorView,
    /// The requested action in snake_case, such as `create_organization`.
    #[schema(schema_with = crate::known_words::action)]
    pub action: String,
    /// The numeric code of the action, which is used to compute the entry's hash.
    pub action_number: u8,
    /// The resource acted on, such as `formation/acme/alpha` or `certificate/acme/alpha/drone-7`.
    /// For the action `refused`, the request and, for devices, the formation.
    /// `GET /cluster/snapshot` with the result `done` is a download of the full state.
    pub target: String,
    /// `done`, or the error code if the request was rejected.
    pub result: String,
    /// The number of rejections or reads aggregated in this entry; 1 for all other entries.
    pub count: u32,
    /// Additional details, such as changed fields and the caller's reason; absent if none were recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Vec<AuditDetailView>>,
    /// Hash of the previous entry in hexadecimal; all zeros for the first entry.
    pub previous: String,
    /// Hash of this entry in hexadecimal.
    pub hash: String,
    /// The organization's ID; absent in the cluster's chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// The formation that `target` belongs to; absent for other targets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// For an enrollment: the identity provider's ID, `token` or `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idp_id: Option<String>,
    /// For an enrollment: the person's name, `token:<token ID>`, `anonymous`, or another principal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// For an enrollment: its outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<AuditDecision>,
}

/// The caller that an audit entry is attributed to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ActorView {
    /// A user, an API token, `admin`, `loopback`, `anonymous` or `node:<id>`.
    pub principal: String,
    /// The client's address; empty for nodes.
    pub source: String,
    /// The request ID; empty for nodes.
    pub request_id: String,
    /// How the user signed in, or which credential the device presented.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// One detail of an entry, such as a reason or a changed field.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditDetailView {
    /// The name of the detail or field.
    pub name: String,
    /// The value after the request; empty if there is none.
    pub value: String,
    /// The value before the request, if the request changed the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

/// Why the JSON form of an entry has no stored form. The message completes "entry N …".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEntry {
    /// `action_number` is not known to this build.
    #[error("has an action that this build doesn't recognize; use a newer build")]
    UnknownAction,
    /// A readable field contradicts the number that it is derived from.
    #[error("was altered: its action or audit_id doesn't match its action_number or index")]
    Inconsistent,
    /// `hash` or `previous` is not 64 hexadecimal digits.
    #[error("has a malformed hash")]
    MalformedHash,
    /// A field in the single-node gateway's form contradicts the hashed fields that it is derived from.
    #[error(
        "was altered: its org_id, app_id, idp_id, subject or decision doesn't match its other fields"
    )]
    Contradictory,
}

impl AuditEntryView {
    /// Converts a stored entry of a chain to its JSON form.
    pub fn from_entry(chain: Option<&OrgId>, entry: AuditEntry) -> Self {
        let app_id = app_id(&entry);
        let decision = decision(&entry);
        let (idp_id, subject) = identity(&entry).unzip();
        let Actor { principal, source, request_id, method } = entry.actor;
        let detail = |AuditDetail { name, value, before }| AuditDetailView { name, value, before };
        Self {
            chain: chain_name(chain).to_owned(),
            number: entry.number,
            timestamp_ms: entry.time,
            index: entry.index,
            audit_id: audit_id(entry.index),
            actor: ActorView { principal, source, request_id, method },
            action: entry.action.word().to_owned(),
            action_number: entry.action.code(),
            target: entry.target,
            result: entry.result,
            count: entry.count,
            details: entry.details.map(|details| details.into_iter().map(detail).collect()),
            previous: entry.previous.to_string(),
            hash: entry.hash.to_string(),
            org_id: chain.map(ToString::to_string),
            app_id,
            idp_id,
            subject,
            decision,
        }
    }

    /// Returns the most specific name of what was done. It differs from `action` for operations that are newer than
    /// the list of actions.
    pub fn operation(&self) -> String {
        let Ok(entry) = self.clone().into_entry() else { return self.action.clone() };
        // The detail may name an operation that only a newer build knows.
        entry.detail(AuditDetail::OPERATION).unwrap_or_else(|| entry.operation().word()).to_owned()
    }

    /// Returns the stored form.
    ///
    /// # Errors
    /// The entry is malformed, or it was written by a newer build.
    pub fn into_entry(self) -> Result<AuditEntry, InvalidEntry> {
        let action =
            AuditAction::from_code(self.action_number).ok_or(InvalidEntry::UnknownAction)?;
        // Users read the action name and the ID, but the hash covers only their numeric forms.
        if action.word() != self.action || audit_id(self.index) != self.audit_id {
            return Err(InvalidEntry::Inconsistent);
        }
        let hash = |text: &str| {
            hex::FromHex::from_hex(text).map(Hash32).map_err(|_| InvalidEntry::MalformedHash)
        };
        let ActorView { principal, source, request_id, method } = self.actor;
        let detail = |AuditDetailView { name, value, before }| AuditDetail { name, value, before };
        let entry = AuditEntry {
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
        };
        // Older exports lack the derived fields.
        let (idp_id, subject) = identity(&entry).unzip();
        let texts = [
            (self.org_id, Some(self.chain)),
            (self.app_id, app_id(&entry)),
            (self.idp_id, idp_id),
            (self.subject, subject),
        ];
        if texts.iter().any(|(given, derived)| given.is_some() && given != derived)
            || (self.decision.is_some() && self.decision != decision(&entry))
        {
            return Err(InvalidEntry::Contradictory);
        }
        Ok(entry)
    }
}

/// Formats details as one human-readable line: `enrollment_policy: strict → open; reason: exercise`.
pub fn summary(details: &[AuditDetailView]) -> String {
    let or_none = |text: &str| if text.is_empty() { "none".to_owned() } else { text.to_owned() };
    let parts = details.iter().map(|AuditDetailView { name, value, before }| match before {
        Some(before) => format!("{name}: {} → {}", or_none(before), or_none(value)),
        None => format!("{name}: {}", or_none(value)),
    });
    parts.collect::<Vec<_>>().join("; ")
}

/// Returns the audit ID of the command at a log index.
pub fn audit_id(index: u64) -> String {
    format!("{index:016x}")
}

/// Returns the actions that an entry's `action` can be, ordered by their numbers.
pub fn actions() -> impl Iterator<Item = AuditAction> {
    (0..=u8::MAX).filter_map(AuditAction::from_code)
}

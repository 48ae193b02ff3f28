//! What each listing can search, filter and sort. `docs/reference/api.md` has the same table.

use peat_gateway_api_types::{
    ApiTokenView, BindingView, DevicePresenceView, DeviceView, FormationSummary, FormationView,
    InboxEntry, LinkView, OpenSessionView, OrganizationView, PeerView, RevocationView, SinkView,
    SummaryView, TokenView, natural_key,
};
use peat_gateway_host::clock::unix_ms;
use serde::Serialize;
use serde_json::Value;

use super::Key::Number;
use super::{Field, Key, Row};

const BOOLEANS: &[&str] = &["true", "false"];
const STATUSES: &[&str] = &["active", "suspended"];
const PRESENCE_STATES: &[&str] =
    &["connected", "disconnected", "silent", "retired", "never_seen", "not_enrolled"];
const TIERS: &[&str] = &["authority", "infrastructure", "endpoint", "edge"];

fn text(value: &str) -> Key {
    Key::Text(natural_key(value))
}

/// Returns a generated ID, whose digits aren't numbers. Such IDs sort by the time of their creation.
fn generated_id(value: &str) -> Key {
    Key::Text(value.to_lowercase())
}

/// Returns a boolean or an enum as the API spells it.
fn word(value: impl Serialize) -> Key {
    match serde_json::to_value(value).unwrap_or_default() {
        Value::String(word) => text(&word),
        other => text(&other.to_string()),
    }
}

/// Sorts what never expires last.
fn expiry(at: Option<u64>) -> Key {
    Number(at.unwrap_or(u64::MAX))
}

fn has_passed(at: Option<u64>) -> bool {
    at.is_some_and(|at| at <= unix_ms())
}

impl Row for OrganizationView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("org_id", &[], |row| text(&row.org_id)),
        Field::new("display_name", &[], |row| text(&row.display_name)),
        Field::new("created_at", &[], |row| Number(row.created_at)),
    ];

    fn id(&self) -> String {
        self.org_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.org_id, &self.display_name]
    }
}

impl Row for FormationView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("app_id", &[], |row| text(&row.app_id)),
        Field::new("status", STATUSES, |row| word(row.status)),
        Field::new("enrollment_policy", &["open", "controlled", "strict"], |row| {
            word(row.enrollment_policy)
        }),
        Field::new("documents", &[], |row| Number(row.documents.into())),
        Field::new("created_at", &[], |row| Number(row.created_at)),
    ];

    fn id(&self) -> String {
        self.app_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.app_id]
    }
}

impl Row for FormationSummary {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("org_id", &[], |row| text(&row.org_id)),
        Field::new("app_id", &[], |row| text(&row.app_id)),
        Field::new("status", STATUSES, |row| word(row.status)),
        Field::new("connected", &[], |row| Number(row.connected)),
        Field::new("documents", &[], |row| Number(row.documents)),
    ];

    fn id(&self) -> String {
        format!("{}/{}", self.org_id, self.app_id)
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.org_id, &self.app_id]
    }
}

/// A sink with its backlog, which can be sorted by but is not part of the response.
pub(crate) struct SinkRow {
    pub(crate) sink: SinkView,
    /// The sink's own or derived name.
    pub(crate) name: String,
    pub(crate) lag: u64,
    pub(crate) dead_letters: u64,
}

impl Row for SinkRow {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("sink_id", &[], |row| generated_id(&row.sink.sink_id)),
        Field::new("name", &[], |row| text(row.sink.name.as_deref().unwrap_or_default())),
        Field::new("enabled", BOOLEANS, |row| word(row.sink.enabled)),
        Field::new("created_at", &[], |row| Number(row.sink.created_at)),
        Field::new("lag", &[], |row| Number(row.lag)),
        Field::new("dead_letters", &[], |row| Number(row.dead_letters)),
    ];

    fn id(&self) -> String {
        self.sink.sink_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        let SinkView { destination_kind, name, sink_id, .. } = &self.sink;
        let id = if name.is_none() { sink_id.as_str() } else { "" };
        vec![self.name.as_str(), id, destination_kind]
    }
}

impl Row for DeviceView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("node_id", &[], |row| text(&row.certificate.node_id)),
        Field::new("state", &["valid", "expired", "revoked"], |row| match &row.certificate {
            certificate if certificate.revoked => text("revoked"),
            certificate if has_passed(certificate.valid_until) => text("expired"),
            _ => text("valid"),
        }),
        Field::new("connected", BOOLEANS, |row| word(row.connected)),
        Field::new("tier", TIERS, |row| word(row.certificate.rights.tier)),
        Field::new("last_seen", &[], |row| {
            if row.connected { Number(u64::MAX) } else { Number(row.last_seen.unwrap_or(0)) }
        }),
        Field::new("issued_by", &[], |row| text(&row.certificate.issued_by)),
        Field::new("valid_until", &[], |row| expiry(row.certificate.valid_until)),
    ];

    fn id(&self) -> String {
        format!("{}/{}/{}", self.org_id, self.app_id, self.certificate.node_id)
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.certificate.node_id]
    }
}

impl Row for PeerView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field::new("connected", BOOLEANS, |row| word(row.connected)),
        Field::new("last_seen", &[], |row| Number(row.last_seen)),
        Field::new("documents_behind", &[], |row| Number(row.documents_behind.unwrap_or(0))),
    ];

    fn id(&self) -> String {
        self.endpoint_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        let name = self.node_id.as_deref().unwrap_or(&self.endpoint_id);
        self.addresses.iter().map(String::as_str).chain([name]).collect()
    }
}

impl Row for LinkView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field::new("connected", BOOLEANS, |row| word(row.connected)),
        Field::new("state", PRESENCE_STATES, |row| text(row.state.as_deref().unwrap_or_default())),
        Field::new("complete", BOOLEANS, |row| word(row.outstanding == 0 && !row.checking)),
        Field::new("last_seen", &[], |row| Number(row.last_seen)),
        Field::new("outstanding", &[], |row| Number(row.outstanding)),
        Field::new("checked_at", &[], |row| Number(row.checked_at.unwrap_or(0))),
        Field::new("bytes", &[], |row| Number(row.received_bytes.saturating_add(row.sent_bytes))),
        Field::new("round_trip_ms", &[], |row| Number(row.round_trip_ms.unwrap_or(0))),
        Field::new("loss", &[], |row| Number((row.loss.unwrap_or(0.0) * 1e6) as u64)),
        Field::new("reconnects", &[], |row| Number(row.reconnects)),
    ];

    fn id(&self) -> String {
        self.endpoint_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        let name = self.node_id.as_deref().unwrap_or(&self.endpoint_id);
        self.addresses.iter().map(String::as_str).chain([name]).collect()
    }
}

impl Row for DevicePresenceView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field::new("state", PRESENCE_STATES, |row| text(&row.state)),
        Field::new("muted", BOOLEANS, |row| word(row.muted_until.is_some())),
        Field::new("last_contact", &[], |row| Number(row.last_contact.unwrap_or(0))),
        Field::new("outstanding", &[], |row| Number(row.outstanding)),
    ];

    fn id(&self) -> String {
        // A device that has yet to enroll has only a name.
        let name = self.node_id.as_ref().filter(|_| self.endpoint_id.is_empty());
        name.unwrap_or(&self.endpoint_id).clone()
    }

    fn texts(&self) -> Vec<&str> {
        let certified =
            self.keys.iter().map(|key| key.node_id.as_ref().unwrap_or(&key.endpoint_id));
        let of_unit = self.unit.iter().flat_map(|unit| unit.callsign.iter().chain(&unit.documents));
        // A node ID that is derived from the shared key belongs to no certificate.
        certified
            .chain(&self.node_id)
            .chain(self.labels.values())
            .chain(of_unit)
            .map(String::as_str)
            .collect()
    }
}

impl Row for RevocationView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("node_id", &[], |row| text(&row.node_id)),
        Field::new("revoked_at", &[], |row| Number(row.revoked_at)),
        Field::new("revoked_by", &[], |row| text(&row.revoked_by)),
    ];

    fn id(&self) -> String {
        self.public_key.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.node_id, &self.revoked_by, &self.reason]
    }
}

impl Row for TokenView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("token_id", &[], |row| generated_id(&row.token_id)),
        Field::new("label", &[], |row| text(&row.label)),
        Field::new("state", &["valid", "used_up", "expired", "revoked"], |row| match row {
            token if token.revoked => text("revoked"),
            token if has_passed(token.expires_at) => text("expired"),
            token if token.max_uses.is_some_and(|max| token.uses >= max) => text("used_up"),
            _ => text("valid"),
        }),
        Field::new("created_by", &[], |row| text(&row.created_by)),
        Field::new("created_at", &[], |row| Number(row.created_at)),
        Field::new("expires_at", &[], |row| expiry(row.expires_at)),
    ];

    fn id(&self) -> String {
        self.token_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.label, &self.created_by, self.node_id.as_deref().unwrap_or_default()]
    }
}

impl Row for InboxEntry {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("requested_at", &[], |row| Number(row.request.requested_at)),
        Field::new("node_id", &[], |row| text(&row.request.node_id)),
        Field::new("source", &[], |row| text(&row.request.source)),
        Field::new("tier", TIERS, |row| word(row.request.tier)),
    ];

    fn id(&self) -> String {
        format!("{}/{}/{}", self.org_id, self.app_id, self.request.public_key)
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.request.node_id, &self.request.source]
    }
}

impl Row for SummaryView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("doc_id", &[], |row| text(&row.doc_id)),
        Field::new("last_modified", &[], |row| Number(row.last_modified)),
        Field::new("bytes", &[], |row| Number(row.bytes)),
        Field::new("deleted", BOOLEANS, |row| word(row.deleted)),
    ];

    fn id(&self) -> String {
        self.doc_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.doc_id]
    }
}

impl Row for ApiTokenView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("name", &[], |row| text(&row.name)),
        Field::new("role", &[], |row| text(&row.grant.role)),
        Field::new("last_used_at", &[], |row| Number(row.last_used_at.unwrap_or(0))),
        Field::new("expires_at", &[], |row| Number(row.expires_at)),
    ];

    fn id(&self) -> String {
        self.api_token_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.name, &self.grant.role, self.grant.org_id.as_deref().unwrap_or_default()]
    }
}

impl Row for BindingView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("name", &[], |row| text(&row.subject.name)),
        Field::new("role", &[], |row| text(&row.grant.role)),
    ];

    fn id(&self) -> String {
        self.binding_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.subject.name, &self.grant.role, self.grant.org_id.as_deref().unwrap_or_default()]
    }
}

impl Row for OpenSessionView {
    const FIELDS: &'static [Field<Self>] = &[
        Field::new("created_at", &[], |row| Number(row.created_at)),
        Field::new("name", &[], |row| text(&row.holder.name)),
        Field::new("last_used_at", &[], |row| Number(row.last_used_at)),
        Field::new("expires_at", &[], |row| Number(row.expires_at)),
    ];

    fn id(&self) -> String {
        self.session_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.holder.name, &self.source]
    }
}

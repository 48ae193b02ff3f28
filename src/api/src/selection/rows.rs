//! What each listing can search, filter and sort. `docs/reference/api.md` has the same table.

use peat_gateway_api_types::{
    ApiTokenView, BindingView, DevicePresenceView, DeviceView, FormationResource, FormationSummary,
    InboxEntry, LinkView, OpenSessionView, OrganizationView, PeerView, RevocationView,
    SinkResource, SummaryView, TokenView,
};
use peat_gateway_host::clock::unix_ms;
use serde::Serialize;
use serde_json::Value;

use super::Key::Number;
use super::{Field, Key, Row};

const BOOLEANS: &[&str] = &["true", "false"];
const STATUSES: &[&str] = &["active", "suspended"];
const TIERS: &[&str] = &["authority", "infrastructure", "endpoint", "edge"];

fn text(value: &str) -> Key {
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
        Field("org_id", &[], |row| text(&row.org_id)),
        Field("display_name", &[], |row| text(&row.display_name)),
        Field("created_at", &[], |row| Number(row.created_at)),
    ];

    fn id(&self) -> String {
        self.org_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.org_id, &self.display_name]
    }
}

impl Row for FormationResource {
    const FIELDS: &'static [Field<Self>] = &[
        Field("app_id", &[], |row| text(row.app_id())),
        Field("status", STATUSES, |row| word(row.spec.status)),
        Field("enrollment_policy", &["open", "controlled", "strict"], |row| {
            word(row.spec.enrollment_policy)
        }),
        Field("documents", &[], |row| Number(row.documents.into())),
        Field("created_at", &[], |row| Number(row.created_at)),
    ];

    fn id(&self) -> String {
        self.app_id().to_owned()
    }

    fn texts(&self) -> Vec<&str> {
        vec![self.app_id()]
    }
}

impl Row for FormationSummary {
    const FIELDS: &'static [Field<Self>] = &[
        Field("org_id", &[], |row| text(&row.org_id)),
        Field("app_id", &[], |row| text(&row.app_id)),
        Field("status", STATUSES, |row| word(row.status)),
        Field("connected", &[], |row| Number(row.connected)),
        Field("documents", &[], |row| Number(row.documents)),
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
    pub(crate) sink: SinkResource,
    /// The sink's own or derived name.
    pub(crate) name: String,
    pub(crate) lag: u64,
    pub(crate) dead_letters: u64,
}

impl Row for SinkRow {
    const FIELDS: &'static [Field<Self>] = &[
        Field("sink_id", &[], |row| text(&row.sink.sink_id)),
        Field("name", &[], |row| text(row.sink.spec.name.as_deref().unwrap_or_default())),
        Field("enabled", BOOLEANS, |row| word(row.sink.spec.enabled)),
        Field("created_at", &[], |row| Number(row.sink.created_at)),
        Field("lag", &[], |row| Number(row.lag)),
        Field("dead_letters", &[], |row| Number(row.dead_letters)),
    ];

    fn id(&self) -> String {
        self.sink.sink_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        let SinkResource { destination_kind, spec, sink_id, .. } = &self.sink;
        let id = if spec.name.is_none() { sink_id.as_str() } else { "" };
        vec![self.name.as_str(), id, destination_kind]
    }
}

impl Row for DeviceView {
    const FIELDS: &'static [Field<Self>] = &[
        Field("node_id", &[], |row| text(&row.certificate.node_id)),
        Field("state", &["valid", "expired", "revoked"], |row| match &row.certificate {
            certificate if certificate.revoked => text("revoked"),
            certificate if has_passed(certificate.valid_until) => text("expired"),
            _ => text("valid"),
        }),
        Field("connected", BOOLEANS, |row| word(row.connected)),
        Field("tier", TIERS, |row| word(row.certificate.rights.tier)),
        Field("last_seen", &[], |row| {
            if row.connected { Number(u64::MAX) } else { Number(row.last_seen.unwrap_or(0)) }
        }),
        Field("issued_by", &[], |row| text(&row.certificate.issued_by)),
        Field("valid_until", &[], |row| expiry(row.certificate.valid_until)),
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
        Field("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field("connected", BOOLEANS, |row| word(row.connected)),
        Field("last_seen", &[], |row| Number(row.last_seen)),
        Field("documents_behind", &[], |row| Number(row.documents_behind.unwrap_or(0))),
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
        Field("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field("connected", BOOLEANS, |row| word(row.connected)),
        Field("complete", BOOLEANS, |row| word(row.outstanding == 0 && !row.checking)),
        Field("last_seen", &[], |row| Number(row.last_seen)),
        Field("outstanding", &[], |row| Number(row.outstanding)),
        Field("checked_at", &[], |row| Number(row.checked_at.unwrap_or(0))),
        Field("bytes", &[], |row| Number(row.received_bytes.saturating_add(row.sent_bytes))),
        Field("round_trip_ms", &[], |row| Number(row.round_trip_ms.unwrap_or(0))),
        Field("loss", &[], |row| Number((row.loss.unwrap_or(0.0) * 1e6) as u64)),
        Field("reconnects", &[], |row| Number(row.reconnects)),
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
        Field("node_id", &[], |row| text(row.node_id.as_deref().unwrap_or(&row.endpoint_id))),
        Field("state", &["connected", "disconnected", "silent", "retired", "never_seen"], |row| {
            text(&row.state)
        }),
        Field("muted", BOOLEANS, |row| word(row.muted_until.is_some())),
        Field("last_contact", &[], |row| Number(row.last_contact.unwrap_or(0))),
        Field("outstanding", &[], |row| Number(row.outstanding)),
    ];

    fn id(&self) -> String {
        self.endpoint_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        self.keys.iter().map(|key| key.node_id.as_deref().unwrap_or(&key.endpoint_id)).collect()
    }
}

impl Row for RevocationView {
    const FIELDS: &'static [Field<Self>] = &[
        Field("node_id", &[], |row| text(&row.node_id)),
        Field("revoked_at", &[], |row| Number(row.revoked_at)),
        Field("revoked_by", &[], |row| text(&row.revoked_by)),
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
        Field("token_id", &[], |row| text(&row.token_id)),
        Field("label", &[], |row| text(&row.label)),
        Field("state", &["valid", "used_up", "expired", "revoked"], |row| match row {
            token if token.revoked => text("revoked"),
            token if has_passed(token.expires_at) => text("expired"),
            token if token.max_uses.is_some_and(|max| token.uses >= max) => text("used_up"),
            _ => text("valid"),
        }),
        Field("created_by", &[], |row| text(&row.created_by)),
        Field("created_at", &[], |row| Number(row.created_at)),
        Field("expires_at", &[], |row| expiry(row.expires_at)),
    ];

    fn id(&self) -> String {
        self.token_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.label, &self.created_by]
    }
}

impl Row for InboxEntry {
    const FIELDS: &'static [Field<Self>] = &[
        Field("requested_at", &[], |row| Number(row.request.requested_at)),
        Field("node_id", &[], |row| text(&row.request.node_id)),
        Field("source", &[], |row| text(&row.request.source)),
        Field("tier", TIERS, |row| word(row.request.tier)),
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
        Field("doc_id", &[], |row| text(&row.doc_id)),
        Field("last_modified", &[], |row| Number(row.last_modified)),
        Field("bytes", &[], |row| Number(row.bytes)),
        Field("deleted", BOOLEANS, |row| word(row.deleted)),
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
        Field("name", &[], |row| text(&row.name)),
        Field("role", &[], |row| text(&row.grant.role)),
        Field("last_used_at", &[], |row| Number(row.last_used_at.unwrap_or(0))),
        Field("expires_at", &[], |row| Number(row.expires_at)),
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
        Field("name", &[], |row| text(&row.subject.name)),
        Field("role", &[], |row| text(&row.grant.role)),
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
        Field("created_at", &[], |row| Number(row.created_at)),
        Field("name", &[], |row| text(&row.holder.name)),
        Field("last_used_at", &[], |row| Number(row.last_used_at)),
        Field("expires_at", &[], |row| Number(row.expires_at)),
    ];

    fn id(&self) -> String {
        self.session_id.clone()
    }

    fn texts(&self) -> Vec<&str> {
        vec![&self.holder.name, &self.source]
    }
}

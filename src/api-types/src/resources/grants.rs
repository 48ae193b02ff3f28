//! API types for grants and for a record's last change.

use peat_gateway_state::record::Stamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A role, and the scope in which the role applies.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct GrantView {
    /// The role name, as listed by `GET /access/roles`.
    #[schema(schema_with = crate::known_words::role)]
    pub role: String,
    /// The organization in which the role applies; null for the whole platform.
    pub org_id: Option<String>,
    /// The formation that the role is restricted to; null for the whole organization.
    pub app_id: Option<String>,
    /// The role's permissions, each as `resource:verb`.
    pub permissions: Vec<String>,
}

/// A role that a principal holds, with the binding that grants it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct HeldGrantView {
    #[serde(flatten)]
    pub grant: GrantView,
    /// The binding that grants the role; null for a token's own role.
    pub binding_id: Option<String>,
}

/// The last change to a record.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StampView {
    /// The log index of the change, for `If-Match`.
    pub revision: u64,
    /// The principal that requested the change.
    pub changed_by: String,
    /// Unix time of the change, in ms.
    pub changed_at: u64,
}

impl From<Stamp> for StampView {
    fn from(Stamp { revision, changed_by, changed_at }: Stamp) -> Self {
        Self { revision, changed_by, changed_at }
    }
}

//! API types for what a sink's events contain.

use peat_gateway_state::record::{Payload, Redaction};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How an event describes its document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PayloadView {
    /// What changed, as `patches`.
    #[default]
    Patches,
    /// The whole document, as `before` and `after`.
    State,
}

impl From<Payload> for PayloadView {
    fn from(payload: Payload) -> Self {
        match payload {
            Payload::Patches => PayloadView::Patches,
            Payload::State => PayloadView::State,
        }
    }
}

impl From<PayloadView> for Payload {
    fn from(payload: PayloadView) -> Self {
        match payload {
            PayloadView::Patches => Payload::Patches,
            PayloadView::State => Payload::State,
        }
    }
}

/// The document fields whose values a sink doesn't receive. Each entry is a dotted path, such as `owner.email`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RedactedFields {
    /// Fields that are removed.
    pub drop: Vec<String>,
    /// Fields whose values are replaced by a hash, keyed with the credential `hash_key`.
    pub hash: Vec<String>,
}

impl From<Redaction> for RedactedFields {
    fn from(Redaction { drop, hash }: Redaction) -> Self {
        Self { drop, hash }
    }
}

impl From<RedactedFields> for Redaction {
    fn from(RedactedFields { drop, hash }: RedactedFields) -> Self {
        Self { drop, hash }
    }
}

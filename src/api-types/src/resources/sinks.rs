//! API types for sinks, their filters and their credentials.

use std::collections::BTreeMap;

use peat_gateway_state::record::{DeliveryOrder, SinkFilter, SinkStart};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{EventKindView, PayloadView, RedactedFields, SinkType};

/// Selects the events that a sink receives. An empty list matches everything.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Filter {
    /// Only events of these formations.
    pub app_ids: Vec<String>,
    /// Only events of these collections. A collection is the part of a document's key before the
    /// first `:`.
    pub collections: Vec<String>,
    /// Only events of these kinds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<EventKindView>,
    /// Only events of documents whose key begins with one of these prefixes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub key_prefixes: Vec<String>,
}

impl From<SinkFilter> for Filter {
    fn from(filter: SinkFilter) -> Self {
        Self {
            app_ids: filter.app_ids.iter().map(|app| app.as_str().to_owned()).collect(),
            collections: filter.collections,
            kinds: filter.kinds.into_iter().flatten().map(EventKindView::from).collect(),
            key_prefixes: filter.key_prefixes.unwrap_or_default(),
        }
    }
}

/// A sink's credentials for its destination, which the API never returns. Webhook:
/// `signing_secret`, `headers`, and `bearer_token` or `user` and `password`. NATS: `user` and
/// `password`, or `token`, or `creds`. Kafka, Redis, Postgres: `user`, `password`. For TLS with any
/// of these: `ca`, `client_certificate`, `client_key`. For any sink that hashes fields: `hash_key`.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Credentials {
    /// The secret that signs a webhook's requests: `whsec_` and 24 to 64 bytes in base64. If
    /// omitted, a new webhook gets a generated secret, and an existing webhook keeps its secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_secret: Option<String>,
    /// A second secret that also signs requests while receivers migrate from it to `signing_secret`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_signing_secret: Option<String>,
    /// A token sent as `Authorization: Bearer` in webhook requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bearer_token: Option<String>,
    /// Additional HTTP headers for each webhook request; at most 16.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The user name for NATS, Kafka, Redis, Postgres, or a webhook's Basic authentication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The authentication token for a NATS server, or the password of Redis sentinels if it isn't the primary's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The contents of a NATS `.creds` file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creds: Option<String>,
    /// The CA bundle, as PEM, for verifying the server certificate. If set, no other CAs are trusted.
    /// Default: the system trust store of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The client certificate that the gateway presents to the server, with its chain, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<String>,
    /// The private key of `client_certificate`, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<String>,
    /// The key for the fields in `redact.hash`: at least 16 bytes. Sinks with the same key produce the same
    /// hashes. If omitted, a sink keeps its key, or gets a generated one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_key: Option<String>,
}

redacted_debug!(Credentials {});

/// Whether an event that the sink rejected blocks later events of the same document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum OrderView {
    /// The rejected event blocks later events.
    Strict,
    /// Later events are delivered ahead of the rejected event.
    Relaxed,
}

impl From<DeliveryOrder> for OrderView {
    fn from(order: DeliveryOrder) -> Self {
        match order {
            DeliveryOrder::Strict => OrderView::Strict,
            DeliveryOrder::Relaxed => OrderView::Relaxed,
        }
    }
}

impl From<OrderView> for DeliveryOrder {
    fn from(order: OrderView) -> Self {
        match order {
            OrderView::Strict => DeliveryOrder::Strict,
            OrderView::Relaxed => DeliveryOrder::Relaxed,
        }
    }
}

/// The position at which a new sink starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// Starts with the first event after the sink is created.
    Now,
    /// Starts with the oldest event that is still in the journal.
    Earliest,
    /// Starts with one `snapshot` event for each document's current state, followed by new changes.
    #[default]
    Snapshot,
}

impl From<Start> for SinkStart {
    fn from(start: Start) -> Self {
        match start {
            Start::Now => SinkStart::Now,
            Start::Earliest => SinkStart::Earliest,
            Start::Snapshot => SinkStart::Snapshot,
        }
    }
}

/// A new sink.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SinkBody {
    /// A human-readable name: at most 128 bytes, unique in the organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The kind of destination, with its settings.
    pub sink_type: SinkType,
    /// Selects the events that the sink receives.
    #[serde(default)]
    pub filter: Filter,
    /// The position at which delivery starts.
    #[serde(default)]
    pub start: Start,
    /// The credentials that the sink uses to authenticate to its destination.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// Whether an event that the sink rejected blocks later events of the same document. Default:
    /// `strict`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<OrderView>,
    /// The number of failed attempts after which an event is dead-lettered. Default: 16, provided that
    /// other events were delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper. Default: true
    /// since cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwrap_value: Option<bool>,
    /// How events describe their documents. Default: `patches`. `state` requires strict order and cluster
    /// version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<PayloadView>,
    /// The fields to drop or hash. Requires `unwrap_value` and cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redact: Option<RedactedFields>,
}

/// Changes to a sink. Omitted fields keep their values.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SinkPatch {
    /// A new name; an empty string removes the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether events are delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// New settings for the destination. Its kind can't be changed. Changing the server requires
    /// sending `credentials` again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sink_type: Option<SinkType>,
    /// A new filter, which applies to subsequent deliveries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<Filter>,
    /// Replaces all of the sink's credentials, except that an omitted `signing_secret` or `hash_key` is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// Whether an event that the sink rejected blocks later events of the same document.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<OrderView>,
    /// The number of failed attempts after which an event is dead-lettered; 0 restores the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper. Requires
    /// cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwrap_value: Option<bool>,
    /// How subsequent events describe their documents. `state` requires strict order and cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<PayloadView>,
    /// Replaces both lists of redacted fields; `{}` ends redaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redact: Option<RedactedFields>,
}

/// A sink: a destination for an organization's events. Credentials are never returned.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct SinkView {
    /// The sink's human-readable name; null if it has none.
    pub name: Option<String>,
    /// The sink's ID, generated by the gateway.
    pub sink_id: String,
    /// The organization whose events the sink receives.
    pub org_id: String,
    /// The kind of destination, with its settings.
    #[schema(value_type = SinkType)]
    pub sink_type: Value,
    /// The kind of the destination in lower case. Unlike `sink_type`, it tells `s3` from `file`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub destination_kind: String,
    /// Selects the events that the sink receives.
    pub filter: Filter,
    /// Whether an event that the sink rejected blocks later events of the same document.
    pub order: OrderView,
    /// The number of failed attempts after which an event is dead-lettered; absent if the default
    /// applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper.
    #[serde(default)]
    #[schema(required = true)]
    pub unwrap_value: bool,
    /// How events describe their documents.
    #[serde(default)]
    #[schema(required = true)]
    pub payload: PayloadView,
    /// The fields that are dropped or hashed; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redact: Option<RedactedFields>,
    /// Whether events are delivered. A disabled sink holds its events in the journal.
    pub enabled: bool,
    /// Unix time in ms at which the sink was created.
    pub created_at: u64,
    /// The sink's revision, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub changed_at: Option<u64>,
    /// The signing secret that the gateway generated. Returned only when the sink is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_secret: Option<String>,
    /// The number of existing documents that the sink starts with. Returned only when it is created with snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_documents: Option<u64>,
}

redacted_debug!(SinkView {
    name,
    sink_id,
    org_id,
    sink_type,
    destination_kind,
    filter,
    order,
    attempts_max,
    unwrap_value,
    payload,
    redact,
    enabled,
    created_at,
    revision,
    changed_by,
    changed_at,
});

/// The names of the credentials that are set for a destination. Their values are never returned.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CredentialNames {
    /// The fields of `credentials` that are set.
    pub fields: Vec<String>,
    /// Unix time in ms at which the credentials were set; null without credentials, before
    /// cluster version 7, and for anything but a sink.
    pub set_at: Option<u64>,
}

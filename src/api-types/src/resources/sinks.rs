//! API types for sinks, their filters and their credentials.

use std::collections::BTreeMap;

use peat_gateway_state::record::{DeliveryOrder, Sink, SinkFilter, SinkStart};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{EventKindView, PayloadView, RedactedFields, SinkOptions, SinkSettings, SinkType};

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
/// `password`, or `token`, or `creds`. Kafka, Redis, Postgres, MQTT: `user`, `password`. For TLS with any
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
    /// The user name for NATS, Kafka, Redis, Postgres, MQTT, or a webhook's Basic authentication.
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
    /// Whether events have `device_time_ms`, if their collection has a time field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub device_time: bool,
    /// How events describe their documents.
    #[serde(default)]
    #[schema(required = true)]
    pub payload: PayloadView,
    /// The fields that are dropped or hashed; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redact: Option<RedactedFields>,
    /// Further settings; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub options: Option<SinkOptions>,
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
    /// What the request would do. Returned only by a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effects: Option<Vec<crate::Effect>>,
}

impl SinkView {
    /// Describes a sink, without a signing secret. `sink_type` is the API's form of its destination.
    pub fn new(sink: Sink, sink_type: Value) -> Self {
        let options = SinkOptions::read(&sink.sink_type).unwrap_or_default();
        Self {
            name: sink.name,
            sink_id: sink.sink_id.as_str().to_owned(),
            org_id: sink.org_id.as_str().to_owned(),
            sink_type,
            destination_kind: SinkSettings::kind_of(&sink.sink_type),
            filter: sink.filter.into(),
            order: sink.order.unwrap_or_default().into(),
            attempts_max: sink.attempts_max,
            unwrap_value: sink.unwrap_value == Some(true),
            device_time: sink.device_time == Some(true),
            payload: sink.payload.unwrap_or_default().into(),
            redact: sink.redaction.map(RedactedFields::from),
            options: Some(options).filter(|set| *set != SinkOptions::default()),
            enabled: sink.enabled,
            created_at: sink.created_at,
            revision: sink.revision,
            changed_at: sink.changed.as_ref().map(|changed| changed.at),
            changed_by: sink.changed.map(|changed| changed.by),
            signing_secret: None,
            initial_documents: None,
            effects: None,
        }
    }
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
    device_time,
    payload,
    redact,
    options,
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

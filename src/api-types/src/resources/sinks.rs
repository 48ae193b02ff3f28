//! API types for sinks, their filters and their credentials.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_cdc::sinks::SinkType;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_control::Error;
use peat_gateway_control::sinks::{NewSink, SinkChanges};
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{DeliveryOrder, EventKind, Sink, SinkFilter, SinkStart};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::journal::EventKindView;

/// Selects the events that a sink receives. An empty list matches everything.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Filter {
    /// Only events of these formations.
    pub(crate) app_ids: Vec<String>,
    /// Only events of these collections. A collection is the part of a document's key before the
    /// first `:`.
    pub(crate) collections: Vec<String>,
    /// Only events of these kinds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) kinds: Vec<EventKindView>,
    /// Only events of documents whose key begins with one of these prefixes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) key_prefixes: Vec<String>,
}

impl Filter {
    fn parse(self) -> Result<SinkFilter, Error> {
        let parse = |(at, text): (usize, &String)| {
            AppId::parse(text).map_err(|invalid| {
                Error::field("invalid_filter", &format!("/filter/app_ids/{at}"), invalid.0)
            })
        };
        let app_ids = self.app_ids.iter().enumerate().map(parse).collect::<Result<_, _>>()?;
        let kinds: BTreeSet<EventKind> = self.kinds.into_iter().map(EventKind::from).collect();
        Ok(SinkFilter {
            app_ids,
            collections: self.collections,
            kinds: (!kinds.is_empty()).then(|| kinds.into_iter().collect()),
            key_prefixes: Some(self.key_prefixes).filter(|prefixes| !prefixes.is_empty()),
        })
    }
}

/// A sink's credentials for its destination, which the API never returns. Webhook:
/// `signing_secret`, `bearer_token`, `headers`. NATS: `user` and `password`, or `token`, or
/// `creds`. Kafka, Redis, Postgres: `user`, `password`. For TLS with any of these: `ca`,
/// `client_certificate`, `client_key`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Credentials {
    /// The secret that signs a webhook's requests: `whsec_` and 24 to 64 bytes in base64. If
    /// omitted, a new webhook gets a generated secret, and an existing webhook keeps its secret.
    pub(crate) signing_secret: Option<String>,
    /// A second secret that also signs requests while receivers migrate from it to `signing_secret`.
    pub(crate) previous_signing_secret: Option<String>,
    /// A token sent as `Authorization: Bearer` in webhook requests.
    pub(crate) bearer_token: Option<String>,
    /// Additional HTTP headers for each webhook request; at most 16.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, String>,
    /// The user name for NATS, Kafka, Redis or Postgres.
    pub(crate) user: Option<String>,
    /// The user's password.
    pub(crate) password: Option<String>,
    /// The authentication token for a NATS server.
    pub(crate) token: Option<String>,
    /// The contents of a NATS `.creds` file.
    pub(crate) creds: Option<String>,
    /// The CA bundle, as PEM, for verifying the server certificate. If set, no other CAs are trusted.
    /// Default: the system trust store of the node.
    pub(crate) ca: Option<String>,
    /// The client certificate that the gateway presents to the server, with its chain, as PEM.
    pub(crate) client_certificate: Option<String>,
    /// The private key of `client_certificate`, as PEM.
    pub(crate) client_key: Option<String>,
}

impl From<Credentials> for SinkCredentials {
    fn from(given: Credentials) -> Self {
        let secret = |text: Option<String>| text.map(SecretText::new);
        Self {
            signing_secrets: [given.signing_secret, given.previous_signing_secret]
                .into_iter()
                .filter_map(secret)
                .collect(),
            bearer_token: secret(given.bearer_token),
            headers: given
                .headers
                .into_iter()
                .map(|(name, value)| (name, SecretText::new(value)))
                .collect(),
            user: secret(given.user),
            password: secret(given.password),
            token: secret(given.token),
            creds: secret(given.creds),
            ca: secret(given.ca),
            client_certificate: secret(given.client_certificate),
            client_key: secret(given.client_key),
        }
    }
}

/// Whether an event that the sink rejected blocks later events of the same document.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OrderView {
    /// The rejected event blocks later events.
    Strict,
    /// Later events are delivered ahead of the rejected event.
    Relaxed,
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
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Start {
    /// Starts with the first event after the sink is created.
    #[default]
    Now,
    /// Starts with the oldest event that is still in the journal.
    Earliest,
    /// Starts with one `snapshot` event for each document's current state, followed by new changes.
    Snapshot,
}

/// A new sink.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SinkBody {
    /// A human-readable name: at most 128 bytes, unique in the organization. Requires cluster version 7.
    pub(crate) name: Option<String>,
    /// The kind of destination, with its settings.
    pub(crate) sink_type: SinkType,
    /// Selects the events that the sink receives.
    #[serde(default)]
    pub(crate) filter: Filter,
    /// The position at which delivery starts.
    #[serde(default)]
    pub(crate) start: Start,
    /// The credentials that the sink uses to authenticate to its destination.
    pub(crate) credentials: Option<Credentials>,
    /// Whether an event that the sink rejected blocks later events of the same document. Default:
    /// `strict`.
    pub(crate) order: Option<OrderView>,
    /// The number of failed attempts after which an event is dead-lettered. Default: 16, provided that
    /// other events were delivered.
    pub(crate) attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper. Default: true
    /// since cluster version 8.
    pub(crate) unwrap_value: Option<bool>,
}

impl SinkBody {
    pub(crate) fn parse(self) -> Result<NewSink, Error> {
        Ok(NewSink {
            sink_type: self.sink_type.stored(),
            filter: self.filter.parse()?,
            start: match self.start {
                Start::Now => SinkStart::Now,
                Start::Earliest => SinkStart::Earliest,
                Start::Snapshot => SinkStart::Snapshot,
            },
            credentials: self.credentials.map(SinkCredentials::from),
            order: self.order.map(DeliveryOrder::from),
            attempts_max: self.attempts_max,
            name: self.name,
            unwrap_value: self.unwrap_value,
        })
    }
}

/// Changes to a sink. Omitted fields keep their values.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SinkPatch {
    /// A new name; an empty string removes the name.
    pub(crate) name: Option<String>,
    /// Whether events are delivered.
    pub(crate) enabled: Option<bool>,
    /// New settings for the destination. Its kind can't be changed. Changing the server requires
    /// sending `credentials` again.
    pub(crate) sink_type: Option<SinkType>,
    /// A new filter, which applies to subsequent deliveries.
    pub(crate) filter: Option<Filter>,
    /// Replaces all of the sink's credentials, except that an omitted `signing_secret` is kept.
    pub(crate) credentials: Option<Credentials>,
    /// Whether an event that the sink rejected blocks later events of the same document.
    pub(crate) order: Option<OrderView>,
    /// The number of failed attempts after which an event is dead-lettered; 0 restores the default.
    pub(crate) attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper. Requires
    /// cluster version 8.
    pub(crate) unwrap_value: Option<bool>,
}

impl SinkPatch {
    pub(crate) fn parse(self) -> Result<SinkChanges, Error> {
        Ok(SinkChanges {
            enabled: self.enabled,
            sink_type: self.sink_type.as_ref().map(SinkType::stored),
            filter: self.filter.map(Filter::parse).transpose()?,
            credentials: self.credentials.map(SinkCredentials::from),
            order: self.order.map(DeliveryOrder::from),
            attempts_max: self.attempts_max,
            name: self.name,
            unwrap_value: self.unwrap_value,
        })
    }
}

/// A sink: a destination for an organization's events. Credentials are never returned.
#[derive(Serialize, ToSchema)]
pub(crate) struct SinkView {
    /// The sink's human-readable name; null if it has none.
    pub(crate) name: Option<String>,
    /// The sink's ID, generated by the gateway.
    pub(crate) sink_id: String,
    /// The organization whose events the sink receives.
    pub(crate) org_id: String,
    /// The kind of destination, with its settings.
    #[schema(value_type = SinkType)]
    pub(crate) sink_type: Value,
    /// Selects the events that the sink receives.
    pub(crate) filter: Filter,
    /// Whether an event that the sink rejected blocks later events of the same document.
    pub(crate) order: OrderView,
    /// The number of failed attempts after which an event is dead-lettered; absent if the default
    /// applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper.
    pub(crate) unwrap_value: bool,
    /// Whether events are delivered. The journal doesn't retain events for a disabled sink.
    pub(crate) enabled: bool,
    /// Unix time in ms at which the sink was created.
    pub(crate) created_at: u64,
    /// The sink's revision, also sent as `ETag`, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub(crate) changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub(crate) changed_at: Option<u64>,
    /// The signing secret that the gateway generated. Returned only when the sink is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) signing_secret: Option<String>,
}

impl From<Sink> for SinkView {
    fn from(sink: Sink) -> Self {
        let app_ids = sink.filter.app_ids.iter().map(|app| app.as_str().to_owned()).collect();
        Self {
            sink_id: sink.sink_id.as_str().to_owned(),
            org_id: sink.org_id.as_str().to_owned(),
            sink_type: SinkType::shown(&sink.sink_type),
            attempts_max: sink.attempts_max,
            filter: Filter {
                app_ids,
                collections: sink.filter.collections,
                kinds: sink.filter.kinds.into_iter().flatten().map(EventKindView::from).collect(),
                key_prefixes: sink.filter.key_prefixes.unwrap_or_default(),
            },
            order: match sink.order.unwrap_or_default() {
                DeliveryOrder::Strict => OrderView::Strict,
                DeliveryOrder::Relaxed => OrderView::Relaxed,
            },
            unwrap_value: sink.unwrap_value == Some(true),
            enabled: sink.enabled,
            name: sink.name,
            created_at: sink.created_at,
            revision: sink.revision,
            changed_at: sink.changed.as_ref().map(|changed| changed.at),
            changed_by: sink.changed.map(|changed| changed.by),
            signing_secret: None,
        }
    }
}

/// The names of the credentials that are set for a sink. Their values are never returned.
#[derive(Serialize, ToSchema)]
pub(crate) struct CredentialNames {
    /// The fields of `credentials` that are set.
    pub(crate) fields: Vec<&'static str>,
    /// Unix time in ms at which the credentials were set; null without credentials, and before
    /// cluster version 7.
    pub(crate) set_at: Option<u64>,
}

//! The JSON of sinks, their filters and credentials.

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

/// Which events a sink gets; empty lists match everything.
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
/// `creds`. Kafka, Redis, Postgres: `user`, `password`. All of these, over TLS: `ca`,
/// `client_certificate`, `client_key`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Credentials {
    /// The secret that signs a webhook's requests: `whsec_` and 24 to 64 bytes in base64. If
    /// omitted, a new webhook gets a generated secret, and an existing webhook keeps its secret.
    pub(crate) signing_secret: Option<String>,
    /// A second secret that signs too, while receivers move from it to `signing_secret`.
    pub(crate) previous_signing_secret: Option<String>,
    /// A token that a webhook's requests carry as `Authorization: Bearer`.
    pub(crate) bearer_token: Option<String>,
    /// Extra HTTP headers for each request of a webhook; at most 16.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, String>,
    /// The user name for NATS, Kafka, Redis or Postgres.
    pub(crate) user: Option<String>,
    /// The user's password.
    pub(crate) password: Option<String>,
    /// The authentication token for a NATS server.
    pub(crate) token: Option<String>,
    /// Text of a NATS `.creds` file.
    pub(crate) creds: Option<String>,
    /// The only authorities that may have signed the server's certificate, PEM; by default the
    /// authorities that the node's machine trusts.
    pub(crate) ca: Option<String>,
    /// The certificate that the gateway shows to the server, with its chain, PEM.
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

/// Whether a document's later events wait behind an event that the sink refused.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OrderView {
    /// Later events wait behind the refused event.
    Strict,
    /// Later events are delivered, and so overtake the refused event.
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

/// Where a new sink begins.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Start {
    /// With the first event after its creation.
    #[default]
    Now,
    /// With the oldest event that the journal still holds.
    Earliest,
    /// With one `snapshot` event for each document's current state, followed by new changes.
    Snapshot,
}

/// A new sink.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SinkBody {
    /// What people call the sink: at most 128 bytes, unique in the organisation. Needs cluster version 7.
    pub(crate) name: Option<String>,
    /// The kind of destination, with its settings.
    pub(crate) sink_type: SinkType,
    /// Selects the events that the sink gets.
    #[serde(default)]
    pub(crate) filter: Filter,
    /// Decides which event the sink gets first.
    #[serde(default)]
    pub(crate) start: Start,
    /// What the sink needs to authenticate at its destination.
    pub(crate) credentials: Option<Credentials>,
    /// Whether a document's later events wait behind an event that the sink refused. Default:
    /// `strict`.
    pub(crate) order: Option<OrderView>,
    /// An event becomes a dead letter after this many failed attempts. Default: after 16, provided
    /// that other events got through.
    pub(crate) attempts_max: Option<u32>,
    /// Whether events show the JSON inside peat-node's `{"value": "<JSON text>"}`. Default: true,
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
    /// A new name; an empty one removes the name.
    pub(crate) name: Option<String>,
    /// Whether events are delivered.
    pub(crate) enabled: Option<bool>,
    /// New settings for the destination, whose kind can't change. A change of server needs
    /// `credentials` again.
    pub(crate) sink_type: Option<SinkType>,
    /// A new filter, which selects the sink's events from now on.
    pub(crate) filter: Option<Filter>,
    /// Replaces all of the sink's credentials, except that an omitted `signing_secret` is kept.
    pub(crate) credentials: Option<Credentials>,
    /// Whether a document's later events wait behind an event that the sink refused.
    pub(crate) order: Option<OrderView>,
    /// An event becomes a dead letter after this many failed tries; 0 goes back to the default.
    pub(crate) attempts_max: Option<u32>,
    /// Whether events show the JSON inside peat-node's `{"value": "<JSON text>"}`. Needs cluster version 8.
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

/// A destination of an organisation's events. Credentials are never shown.
#[derive(Serialize, ToSchema)]
pub(crate) struct SinkView {
    /// The sink's name for people; null if it has none.
    pub(crate) name: Option<String>,
    /// The sink's id, generated by the gateway.
    pub(crate) sink_id: String,
    /// The organisation whose events the sink gets.
    pub(crate) org_id: String,
    /// The kind of destination, with its settings.
    #[schema(value_type = SinkType)]
    pub(crate) sink_type: Value,
    /// Selects the events that the sink gets.
    pub(crate) filter: Filter,
    /// Whether a document's later events wait behind an event that the sink refused.
    pub(crate) order: OrderView,
    /// An event becomes a dead letter after this many failed attempts; absent if the default
    /// applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) attempts_max: Option<u32>,
    /// Whether events show the JSON inside peat-node's `{"value": "<JSON text>"}`.
    pub(crate) unwrap_value: bool,
    /// Whether events are delivered. The journal doesn't retain events for a disabled sink.
    pub(crate) enabled: bool,
    /// Unix time in ms at which the sink was created.
    pub(crate) created_at: u64,
    /// The sink's revision, also sent as `ETag`, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that wrote this revision; null for one from before cluster version 7.
    pub(crate) changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub(crate) changed_at: Option<u64>,
    /// The signing secret that the gateway made: in the answer to the creation only.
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

/// Which credentials a sink has. Their values are never shown.
#[derive(Serialize, ToSchema)]
pub(crate) struct CredentialNames {
    /// The fields of `credentials` that are set.
    pub(crate) fields: Vec<&'static str>,
    /// Unix time in ms at which the credentials were set; null without credentials, and before
    /// cluster version 7.
    pub(crate) set_at: Option<u64>,
}

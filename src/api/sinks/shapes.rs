//! A sink as requests describe it and answers show it.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{DeliveryOrder, EventKind, Sink, SinkFilter, SinkStart};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::api::journal::EventKindView;
use crate::cdc::sinks::SinkType;
use crate::cdc::sinks::credentials::{SecretText, SinkCredentials};
use crate::service::Error;
use crate::service::sinks::{NewSink, SinkChanges};

/// Which events a sink gets; empty lists match everything.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Filter {
    /// Formations.
    app_ids: Vec<String>,
    /// Collections: the part of a document's key before the first `:`.
    collections: Vec<String>,
    /// Kinds of events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kinds: Vec<EventKindView>,
    /// Texts of which a document's key begins with one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    key_prefixes: Vec<String>,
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

/// What a sink needs to get in. Written, never read again. Webhook: `signing_secret`, `bearer_token`,
/// `headers`. NATS: `user` and `password`, or `token`, or `creds`. Kafka, Redis, Postgres: `user`, `password`.
/// All of them, over TLS: `ca`, `client_certificate`, `client_key`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Credentials {
    /// `whsec_` and 24 to 64 bytes in base64. Without it a new webhook gets one, and one that is
    /// changed keeps its own.
    signing_secret: Option<String>,
    /// A second secret that signs too, while receivers move from it to `signing_secret`.
    previous_signing_secret: Option<String>,
    /// Sent as `Authorization: Bearer`.
    bearer_token: Option<String>,
    /// Sent with each request; at most 16.
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// User at the server.
    user: Option<String>,
    /// The user's password.
    password: Option<String>,
    /// Token at the NATS server.
    token: Option<String>,
    /// Text of a NATS `.creds` file.
    creds: Option<String>,
    /// The only authorities that may have signed the server's certificate, PEM; without it, those of the node's machine.
    ca: Option<String>,
    /// The certificate that the gateway shows to the server, with its chain, PEM.
    client_certificate: Option<String>,
    /// That certificate's private key, PEM.
    client_key: Option<String>,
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

/// What happens to later events of a document of which the sink refused one.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum OrderView {
    /// They wait behind the refused one.
    Strict,
    /// They are delivered.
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
pub(super) enum Start {
    /// With the first event after its creation.
    #[default]
    Now,
    /// With the oldest event that the journal still holds.
    Earliest,
    /// With one `snapshot` event for each document as it is now, and then with what changes.
    Snapshot,
}

/// A new sink.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SinkBody {
    /// Where and how.
    sink_type: SinkType,
    /// Which events.
    #[serde(default)]
    filter: Filter,
    /// Where it begins.
    #[serde(default)]
    start: Start,
    /// What it needs to get in.
    credentials: Option<Credentials>,
    /// What happens behind an event that the sink refuses; `strict` where nothing is said.
    order: Option<OrderView>,
    /// An event becomes a dead letter after this many failed tries. Where nothing is said: after 16, if others got through.
    attempts_max: Option<u32>,
}

impl SinkBody {
    pub(super) fn parse(self) -> Result<NewSink, Error> {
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
        })
    }
}

/// What to change; what is left out stays.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SinkPatch {
    /// Whether events are delivered.
    enabled: Option<bool>,
    /// Another destination of the same kind. Another server needs its credentials again.
    sink_type: Option<SinkType>,
    /// Which events, from now on.
    filter: Option<Filter>,
    /// All credentials anew; only a signing secret that is left out stays.
    credentials: Option<Credentials>,
    /// What happens behind an event that the sink refuses.
    order: Option<OrderView>,
    /// An event becomes a dead letter after this many failed tries; 0 goes back to the default.
    attempts_max: Option<u32>,
}

impl SinkPatch {
    pub(super) fn parse(self) -> Result<SinkChanges, Error> {
        Ok(SinkChanges {
            enabled: self.enabled,
            sink_type: self.sink_type.as_ref().map(SinkType::stored),
            filter: self.filter.map(Filter::parse).transpose()?,
            credentials: self.credentials.map(SinkCredentials::from),
            order: self.order.map(DeliveryOrder::from),
            attempts_max: self.attempts_max,
        })
    }
}

/// A sink.
#[derive(Serialize, ToSchema)]
pub(super) struct SinkView {
    /// Made by the gateway.
    sink_id: String,
    /// The organisation.
    org_id: String,
    /// Where and how.
    #[schema(value_type = SinkType)]
    sink_type: Value,
    /// Which events.
    filter: Filter,
    /// What happens behind an event that the sink refuses.
    order: OrderView,
    /// An event becomes a dead letter after this many failed tries.
    #[serde(skip_serializing_if = "Option::is_none")]
    attempts_max: Option<u32>,
    /// Whether events are delivered. A sink that isn't enabled doesn't hold the journal.
    enabled: bool,
    /// Unix time in ms.
    created_at: u64,
    /// The number in the header ETag.
    revision: u64,
    /// The signing secret that the gateway made: in the answer to the creation only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) signing_secret: Option<String>,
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
            enabled: sink.enabled,
            created_at: sink.created_at,
            revision: sink.revision,
            signing_secret: None,
        }
    }
}

//! Sink types. Each type has a directory here and a line in the table below. ADR 0034 lists everything else that a
//! new type needs.
//!
//! ```text
//!   <kind>/config.rs   the `Kind` implementation of its settings: in every build
//!   <kind>/client.rs   `Open` and `Destination`: only in builds with the type's feature
//! ```
//!
//! `settings` adds a sink's options to its type. The settings themselves are API types, defined in `peat_gateway_api_types`.
//! The replicated state stores sink settings as JSON (`stored`), so adding a type changes no storage format.

#![cfg_attr(
    not(feature = "full"),
    allow(dead_code, unused_imports, reason = "each sink type uses only part of the shared code")
)]

#[cfg(feature = "aws")]
mod aws;
mod channel;
mod cloudevents;
mod credential_check;
pub mod credentials;
mod destination;
mod event_log;
pub(crate) mod file;
mod fips;
mod invalid;
mod kafka;
mod kind;
mod masking;
mod nats;
mod outbound;
mod postgres;
pub(crate) mod reachability;
mod redis;
mod retry_after;
mod server_url;
mod session;
pub(crate) mod settings;
pub(crate) mod shared_folder;
mod stored;
mod tls;
mod webhook;

#[cfg(test)]
#[cfg(feature = "full")]
mod tests;

use std::sync::Arc;

use peat_gateway_api_types as api_types;
use serde::{Deserialize, Serialize};

pub use channel::Channel;
pub use credential_check::validate_credentials;
pub use destination::{
    AUDIT_KIND, Delivery, DeliveryLimits, Destination, Failure, FailureClass, PRESENCE_KIND,
    Receipt, Stored, StoredContent, TEST_KIND,
};
pub(crate) use destination::{Loss, RESPONSE_TIMEOUT};
pub use invalid::Invalid;
pub use kind::{Documents, Kind, Members, NodeSettings, Open, OpenContext, Server};
#[cfg(feature = "nats")]
pub use nats::NatsConnection;
#[cfg(feature = "postgres")]
pub use postgres::PostgresReader;
pub use settings::Settings;
pub use webhook::generate_signing_secret;

macro_rules! kinds {
    ($($name:ident($folder:ident::$settings:ident) $(needs $feature:literal)?;)*) => {
        /// The type of a sink and its destination settings, with the server's operations on them. Serializes like
        /// [`api_types::SinkType`], and converts to and from it.
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "the settings of each variant are documented")]
        pub enum SinkType { $($name($folder::$settings),)* }

        impl From<api_types::SinkType> for SinkType {
            fn from(sink_type: api_types::SinkType) -> Self {
                match sink_type { $(api_types::SinkType::$name(settings) => Self::$name(settings),)* }
            }
        }

        impl From<SinkType> for api_types::SinkType {
            fn from(sink_type: SinkType) -> Self {
                match sink_type { $(SinkType::$name(settings) => Self::$name(settings),)* }
            }
        }

        impl SinkType {
            /// Returns the sink type's name in the API.
            pub(crate) fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// Returns the sink type's rules.
            pub fn kind(&self) -> &dyn Kind {
                match self { $(Self::$name(settings) => settings,)* }
            }

            /// Returns the sink type's rules mutably, for those that modify settings.
            pub fn kind_mut(&mut self) -> &mut dyn Kind {
                match self { $(Self::$name(settings) => settings,)* }
            }

            /// Returns the sink type's client, or the name of the required feature if this build lacks it.
            fn client(&self) -> Result<&dyn Open, &'static str> {
                match self {
                    $(
                        $(#[cfg(feature = $feature)])?
                        Self::$name(settings) => Ok(settings),
                        $(#[cfg(not(feature = $feature))] Self::$name(_) => Err($feature),)?
                    )*
                }
            }
        }
    };
}

kinds! {
    Nats(nats::NatsSink) needs "nats";
    Webhook(webhook::WebhookSink) needs "webhook";
    File(file::FileSink);
    Kafka(kafka::KafkaSink) needs "kafka";
    Redis(redis::RedisSink) needs "redis";
    Postgres(postgres::PostgresSink) needs "postgres";
}

impl SinkType {
    /// Validates the settings before they are saved, without connecting.
    ///
    /// # Errors
    /// A setting is invalid, or this build lacks the sink type's feature.
    pub fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        self.client().map_err(missing_feature)?;
        self.kind().check(node)
    }

    /// Applies the outbound policy as far as that is possible without resolving names. Connections check the rest.
    ///
    /// # Errors
    /// The organization may not reach one of the servers.
    pub fn check_outbound(&self, node: &NodeSettings, org: &str) -> Result<(), Invalid> {
        let field = if matches!(self, Self::Kafka(_)) { "brokers" } else { "url" };
        let guard = node.server_guard(org);
        let checked =
            self.kind().hosts().into_iter().try_for_each(|(host, port)| guard.check(&host, port));
        checked.map_err(|denied| Invalid::new(field, denied.to_string()))
    }

    /// Builds the destination without connecting, because the server may be down at startup.
    ///
    /// # Errors
    /// The settings or credentials are invalid, or this build lacks the sink type's feature.
    pub fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        // Some client libraries use the process-wide crypto provider. It may already be installed.
        peat_gateway_crypto::tls::install_provider();
        let destination = self.client().map_err(missing_feature)?.open(context)?;
        Ok(masking::masked(destination, context.credentials.clone()))
    }

    /// Whether the destination receives whole documents with any payload, so that it needs no earlier patches.
    pub(crate) fn writes_documents(&self) -> bool {
        match self {
            Self::Postgres(_) => true,
            Self::Nats(_) | Self::Webhook(_) | Self::File(_) | Self::Kafka(_) | Self::Redis(_) => {
                false
            }
        }
    }

    /// Whether these settings send credentials only to servers that received them under the `old` settings.
    pub fn uses_only_servers_of(&self, old: &Self) -> bool {
        self.name() == old.name() && self.kind().servers().is_subset(&old.kind().servers())
    }
}

fn missing_feature(feature: &str) -> Invalid {
    let why = peat_gateway_host::missing_feature::missing_feature(feature);
    Invalid::new("", format!("this type of sink {why}"))
}

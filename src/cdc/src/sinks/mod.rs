//! The kinds of sinks. A kind is one folder here and one line in the table below.
//!
//! ```text
//!   <kind>/config.rs   its settings as the API shows them, and the rules of `Kind`: in every build
//!   <kind>/client.rs   `Open` and `Destination`: only in builds with the kind's feature
//! ```
//!
//! The replicated state keeps a kind's settings as JSON (`stored`), so a new kind changes no stored format.

#![cfg_attr(
    not(feature = "full"),
    allow(
        dead_code,
        unused_imports,
        reason = "each kind uses only a part of what all kinds share"
    )
)]

mod cloudevents;
mod credential_check;
pub mod credentials;
mod destination;
pub(crate) mod file;
mod kafka;
mod kind;
mod nats;
mod postgres;
mod redis;
mod server_url;
mod session;
mod stored;
mod tls;
mod webhook;

#[cfg(test)]
#[cfg(feature = "full")]
mod tests;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use credential_check::checked_credentials;
pub use destination::{
    AUDIT_KIND, Delivery, Destination, Failure, FailureClass, Receipt, Shape, TEST_KIND,
};
pub use kind::NodeSettings;
pub use kind::{Documents, Invalid, Kind, Open, Opening};
pub use webhook::fresh_signing_secret;

macro_rules! kinds {
    ($($name:ident($folder:ident::$settings:ident) $(needs $feature:literal)?;)*) => {
        /// Where a sink's events go, and how.
        #[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
        #[expect(missing_docs, reason = "the settings of each variant are documented")]
        pub enum SinkType { $($name($folder::$settings),)* }

        impl SinkType {
            /// Returns the kind's name in the API.
            pub(crate) fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// Returns the kind's rules.
            pub fn kind(&self) -> &dyn Kind {
                match self { $(Self::$name(settings) => settings,)* }
            }

            /// Returns the kind's rules mutably, for the rules that change settings.
            pub fn kind_mut(&mut self) -> &mut dyn Kind {
                match self { $(Self::$name(settings) => settings,)* }
            }

            /// Returns the kind's client, or the feature that this build lacks for it.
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
    /// Checks the settings before they are saved; connects to nothing.
    ///
    /// # Errors
    /// A setting is wrong, or this build lacks the kind's feature.
    pub fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        self.client().map_err(missing_feature)?;
        self.kind().check(node)
    }

    /// Builds the destination. Connects to nothing yet: a server may be down at the start.
    ///
    /// # Errors
    /// The settings or credentials can't be used, or this build lacks the kind's feature.
    pub fn open(&self, opening: &Opening<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        // Some client libraries take the process' provider; another part of the process may have installed it already.
        rustls::crypto::ring::default_provider().install_default().ok();
        self.client().map_err(missing_feature)?.open(opening)
    }

    /// Whether these settings send credentials only to servers that got them under the `old` ones.
    pub fn stays_with_servers_of(&self, old: &Self) -> bool {
        self.name() == old.name() && self.kind().servers().is_subset(&old.kind().servers())
    }
}

fn missing_feature(feature: &str) -> Invalid {
    let why = format!(
        "this build of peat-gateway has no '{feature}' sinks; build it with --features {feature}"
    );
    Invalid::new("", why)
}

//! The kinds of sinks. Each has a directory here and a variant of [`Target`]. ADR 0034 lists what else a new one needs.
//!
//! ```text
//!   <kind>/config.rs   the `Kind` implementation of its settings: in every build
//!   <kind>/client.rs   `Open` and `Destination`: only in builds with the kind's feature
//! ```
//!
//! `settings` has the operations on any sink, and `stored` its form in the replicated state.

#![cfg_attr(
    not(feature = "full"),
    allow(dead_code, unused_imports, reason = "each sink type uses only part of the shared code")
)]

mod aliases;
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
mod mqtt;
mod nats;
mod outbound;
mod postgres;
pub(crate) mod reachability;
mod redis;
mod retry_after;
mod s3;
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

pub use peat_gateway_api_types::Target;

pub use aliases::have_common_server;
pub use channel::Channel;
pub use credential_check::validate_credentials;
pub use destination::{
    AUDIT_KIND, Delivery, DeliveryLimits, Destination, Failure, FailureClass, Location,
    PRESENCE_KIND, Receipt, Stored, StoredContent, TEST_KIND,
};
pub(crate) use destination::{DOCUMENT_GAP_MAX, Loss, RESPONSE_TIMEOUT};
pub use invalid::Invalid;
pub use kind::{
    Documents, Kind, ListDevices, Locate, Members, NodeSettings, Open, OpenContext, Server,
};
#[cfg(feature = "nats")]
pub use nats::{NatsConnection, NatsError};
#[cfg(feature = "postgres")]
pub use postgres::{PostgresError, PostgresReader};
pub use settings::Settings;
pub use webhook::generate_signing_secret;

macro_rules! kinds {
    ($($name:ident $(needs $feature:literal)?;)*) => {
        impl Settings {
            /// Returns the rules of the sink's kind.
            pub fn kind(&self) -> &dyn Kind {
                match &self.target { $(Target::$name(target) => target,)* }
            }

            /// Returns those rules mutably, for the ones that modify settings.
            pub fn kind_mut(&mut self) -> &mut dyn Kind {
                match &mut self.target { $(Target::$name(target) => target,)* }
            }

            /// Returns the client of the sink's kind, unless this build lacks it.
            fn client(&self) -> Result<&dyn Open, Invalid> {
                match &self.target {
                    $(
                        $(#[cfg(feature = $feature)])?
                        Target::$name(target) => Ok(target),
                        $(#[cfg(not(feature = $feature))] Target::$name(_) => Err(missing_feature($feature)),)?
                    )*
                }
            }
        }
    };
}

kinds! {
    Nats needs "nats";
    Webhook needs "webhook";
    File;
    S3 needs "s3";
    Kafka needs "kafka";
    Redis needs "redis";
    Postgres needs "postgres";
    Mqtt needs "mqtt";
}

#[cfg(not(feature = "full"))]
fn missing_feature(feature: &str) -> Invalid {
    let why = peat_gateway_host::missing_feature::missing_feature(feature);
    Invalid::new("", format!("this type of sink {why}"))
}

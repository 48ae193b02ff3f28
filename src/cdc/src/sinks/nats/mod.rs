//! The NATS sink: one JetStream message per event.
//!
//! ```text
//!  subject  {org}.{prefix}.{app}.{document}     Nats-Msg-Id: <event id, hex>
//!  stream   peat-gw-cdc-{org}-{prefix}          subjects {org}.{prefix}.>
//! ```
//!
//! An event is acknowledged by the stream's publish ack. Lanes publish concurrently over one connection.
//! Within a lane, each event waits for the previous one's ack, so a document's events stay in order even if
//! messages are lost. Redeliveries have the same ID, and the stream drops them within its duplicate window.
//!
//! A stream never reuses a sequence, even after a purge. An ack with a sequence that was acknowledged before therefore
//! shows a loss, without any permission beyond publishing. If the user may query the stream, an idle sink notices too.

#[cfg(feature = "nats")]
mod checkpoint;
#[cfg(feature = "nats")]
mod client;
mod config;
#[cfg(feature = "nats")]
mod connection;
mod creds_file;
#[cfg(feature = "nats")]
mod dial;
#[cfg(feature = "nats")]
mod domains;
#[cfg(feature = "nats")]
mod errors;
#[cfg(feature = "nats")]
mod inspection;
#[cfg(feature = "nats")]
mod pipeline;
#[cfg(feature = "nats")]
mod shared;
#[cfg(feature = "nats")]
mod subject;
#[cfg(feature = "nats")]
mod target;

#[cfg(test)]
#[cfg(feature = "nats")]
mod tests;

pub(super) use config::check_options;
#[cfg(feature = "nats")]
pub use shared::{NatsConnection, NatsError};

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

#[cfg(feature = "nats")]
mod client;
mod config;
#[cfg(feature = "nats")]
mod connection;
mod creds_file;
#[cfg(feature = "nats")]
mod subject;
#[cfg(feature = "nats")]
mod target;

#[cfg(test)]
#[cfg(feature = "nats")]
mod tests;

pub(crate) use config::NatsSink;

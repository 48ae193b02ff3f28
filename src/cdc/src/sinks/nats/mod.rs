//! The NATS sink: one JetStream message per event.
//!
//! ```text
//!  subject  {org}.{prefix}.{app}.{document}     Nats-Msg-Id: <event id, hex>
//!  stream   peat-gw-cdc-{org}-{prefix}          subjects {org}.{prefix}.>
//! ```
//!
//! An event is acknowledged by the stream's publish ack. Lanes publish side by side over one
//! connection; within a lane the next event waits for the ack of the one before, so a document's
//! order holds whatever is lost. Repetitions carry the same id, and the stream drops them within its
//! duplicate window.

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

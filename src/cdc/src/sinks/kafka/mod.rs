//! The Kafka sink: one record per event, sent by an idempotent producer and acknowledged by all in-sync
//! replicas.
//!
//! ```text
//!  topic  as set, `{app_id}` replaced      key      the document's key
//!  value  the event's JSON                 headers  event_id, sequence, content-type
//! ```
//!
//! The broker deduplicates retries from the same producer. A new leader uses a new producer, so consumers must
//! deduplicate by `event_id`.

#[cfg(feature = "kafka")]
mod client;
mod config;
#[cfg(feature = "kafka")]
mod producer;

pub(crate) use config::KafkaSink;

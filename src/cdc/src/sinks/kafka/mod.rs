//! The Kafka sink: one record per event, from an idempotent producer, acknowledged by all replicas in sync.
//!
//! ```text
//!  topic  as set, `{app_id}` replaced      key      the document's key
//!  value  the event's JSON                 headers  event_id, sequence, content-type
//! ```
//!
//! The broker drops what one producer repeats. A new leader is a new producer, so consumers deduplicate by `event_id`.

#[cfg(feature = "kafka")]
mod client;
mod config;
#[cfg(feature = "kafka")]
mod producer;

pub(crate) use config::KafkaSink;

//! The MQTT sink: one MQTT 5 message per event, at QoS 1. (ADR 0083)
//!
//! ```text
//!   peat/acme/field/sensors/sensors:7       the event      retained with `retain`; a deletion then clears the topic
//!   peat-gateway/$checkpoint/<client ID>    a checkpoint   retained, after each batch
//! ```
//!
//! A broker may acknowledge from memory, and has no log to query. A batch therefore counts as delivered only once a
//! checkpoint has followed it. A broker that returns with an older checkpoint has lost the batches since.

#[cfg(feature = "mqtt")]
mod checkpoint;
#[cfg(feature = "mqtt")]
mod client;
mod config;
#[cfg(feature = "mqtt")]
mod connection;
#[cfg(feature = "mqtt")]
mod connector;
#[cfg(feature = "mqtt")]
mod errors;
mod topic;
#[cfg(feature = "mqtt")]
mod tracker;

pub(super) use topic::Template;

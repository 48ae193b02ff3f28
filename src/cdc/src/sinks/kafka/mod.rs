//! The Kafka sink: one record per event, sent by an idempotent producer and acknowledged by all in-sync
//! replicas.
//!
//! ```text
//!  batch ──► availability ──► record ──► producer ──► brokers ◄── reader (verification)
//!                 │                          │           ▲
//!                 └────► monitor, ledger ◄───┘           │
//!  check ──────────────────►   └─────── inspector ───────┘
//! ```
//!
//! The broker deduplicates retries from the same producer. A new leader uses a new producer, so consumers must
//! deduplicate by `event_id`. A duplicate that is stored after a newer record causes a repair (see `late`).

#[cfg(feature = "kafka")]
mod availability;
#[cfg(feature = "kafka")]
mod bearer;
#[cfg(feature = "kafka")]
mod client;
#[cfg(feature = "kafka")]
mod compaction;
mod config;
#[cfg(feature = "kafka")]
mod debezium;
#[cfg(feature = "kafka")]
mod errors;
#[cfg(feature = "kafka")]
mod handle;
#[cfg(feature = "kafka")]
mod ids;
#[cfg(feature = "kafka")]
mod inspector;
#[cfg(feature = "kafka")]
mod late;
#[cfg(feature = "kafka")]
mod ledger;
#[cfg(feature = "kafka")]
mod monitor;
mod options;
#[cfg(feature = "kafka")]
mod producer;
#[cfg(feature = "kafka")]
mod quota;
#[cfg(feature = "kafka")]
mod reader;
#[cfg(feature = "kafka")]
mod record;
#[cfg(feature = "kafka")]
mod settings;
#[cfg(feature = "kafka")]
mod tokens;
#[cfg(feature = "kafka")]
mod topic;

pub(crate) use config::KafkaSink;
pub(super) use config::{COLLECTION, FORMATION, brokers, servers};
pub(super) use options::check_options;

//! The Postgres sink: one table of events and one of current document content.
//!
//! ```text
//!  BEGIN ─► lock the sink's row in `positions` ─► events above it ─► their documents ─► the new position ─► COMMIT
//! ```
//!
//! The position advances in the same transaction that writes the events, so events that a new leader
//! redelivers aren't stored twice. A document's row is written from the cluster's copy rather than built from
//! patches, so it is complete even if the sink was created after the document.

#[cfg(feature = "postgres")]
mod client;
mod config;
#[cfg(feature = "postgres")]
mod tables;

pub(crate) use config::PostgresSink;

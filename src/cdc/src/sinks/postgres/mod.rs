//! The Postgres sink: a table of events, and one of documents as they are now.
//!
//! ```text
//!  BEGIN ─► lock the sink's row in `positions` ─► events above it ─► their documents ─► the new position ─► COMMIT
//! ```
//!
//! The position moves in the transaction that writes the events, so what a new leader repeats is not stored twice. A document's
//! row is written from the cluster's copy and not from patches: it is whole even where the sink began later than the document.

#[cfg(feature = "postgres")]
mod client;
mod config;
#[cfg(feature = "postgres")]
mod tables;

pub(crate) use config::PostgresSink;

//! The Postgres sink: one table of events and one of current document content.
//!
//! ```text
//!  BEGIN ─► lock the organization ─► compare with the checkpoint ─► events ─► documents ─► the position ─► COMMIT
//! ```
//!
//! The primary key of `events` discards redeliveries, and a row of `documents` never takes older content. The position
//! serves only to notice that the database has lost something (`monitor`). A document's row is never built from
//! patches, so it is complete even if the sink was created after the document.
//!
//! `locations` are further columns of both tables. `devices` is a copy of the inventory, and is written apart from events.

#[cfg(feature = "postgres")]
mod checkpoint;
#[cfg(feature = "postgres")]
mod client;
mod config;
mod connection_string;
#[cfg(feature = "postgres")]
mod connector;
#[cfg(feature = "postgres")]
mod copy;
#[cfg(feature = "postgres")]
mod devices;
#[cfg(feature = "postgres")]
mod document_rows;
#[cfg(feature = "postgres")]
mod documents;
#[cfg(feature = "postgres")]
mod erasures;
#[cfg(feature = "postgres")]
mod errors;
#[cfg(feature = "postgres")]
mod event_gaps;
#[cfg(feature = "postgres")]
mod events;
#[cfg(feature = "postgres")]
mod extensions;
#[cfg(feature = "postgres")]
mod fence;
#[cfg(feature = "postgres")]
mod locations;
#[cfg(feature = "postgres")]
mod lookups;
#[cfg(feature = "postgres")]
mod migration;
#[cfg(feature = "postgres")]
mod monitor;
mod parameters;
#[cfg(feature = "postgres")]
mod positions;
#[cfg(feature = "postgres")]
mod preparation;
#[cfg(feature = "postgres")]
mod read_back;
#[cfg(feature = "postgres")]
mod reader;
#[cfg(feature = "postgres")]
mod relocation;
#[cfg(feature = "postgres")]
mod sql;
#[cfg(feature = "postgres")]
mod tables;
#[cfg(feature = "postgres")]
mod takeover;
#[cfg(feature = "postgres")]
mod text;
#[cfg(feature = "postgres")]
mod verifier;

pub(crate) use config::{database, lacks_ssl_mode, upgraded};
#[cfg(feature = "postgres")]
pub use reader::{PostgresError, PostgresReader};

//! Change delivery: one worker per sink reads the journal from its cursor, delivers the events, and commits
//! the cursor.
//!
//! ```text
//!  journal (replicated, one gapless sequence per organization)
//!     │ rows after the cursor, in bounded batches
//!     ▼
//!   feed ──► filter, encode ──► worker ──► lanes by document ──► destination
//!                                 ▲                                   │ acknowledged
//!                                 └──────────── progress ◄────────────┘
//!                                                  │ watermark + acknowledged ranges above it
//!                                                  ▼
//!                                  committer: one command for all sinks per 100 ms
//!                                                  │
//!                                                  ▼
//!                                  trimmer: deletes rows that every enabled sink has acknowledged
//! ```
//!
//! Delivery runs only on the leader, fenced by its epoch. The replicated cursor is the source of truth. It
//! never advances past an event that the destination hasn't acknowledged, so a crash at any point can cause
//! duplicates but never loses events. A redelivered event has the same ID and the same bytes.
//!
//! * `startup`: starts the supervisor and the verification on a new leader.
//! * `supervisor`: starts and stops the workers.
//! * `feed`: reads the journal ahead of a worker, one `batch` at a time.
//! * `content`: reads document snapshots when the journal no longer has the events. `snapshot` builds each one.
//! * `render`: applies a sink's payload, unwrapping and `redaction`. `encoder` serializes the result, and `schemas`
//!   describes it.
//! * `replay`: rebuilds whole documents for events that were journaled with patches only.
//! * `location`, `inventory`: the positions and the devices that a Postgres sink writes besides events.
//! * `open`: builds a sink's destination and renderer.
//! * `worker`: the delivery loop of one sink, built on `lanes`, `batch_size`, `circuit_breaker`, `throttle`, `retry`
//!   and `progress`.
//! * `coverage`: what a sink lacks. `backfill` reads those documents for the feed.
//! * `erasures`: whether an erasure reaches a sink's destinations. `withheld` records content that a sink couldn't deliver.
//! * `dead_letters`, `dead_letter_sync`: dead letters, and their synchronization with the cluster.
//! * `attempt_log`: a sink's recent attempts, replicated so that any node can report them.
//! * `committer`, `trimmer`: commit cursors and trim the journal in the replicated state.
//! * `verify`: compares a destination with the documents. `gate` keeps its repairs in order with deliveries.
//! * `recent`: reads a sink's latest deliveries back from the journal.
//! * `preflight`: checks on any node whether it could deliver to a sink.
//! * `journal`: the interface to the cluster.
//! * `sinks`: the destinations. They depend neither on Raft nor on one another.

pub mod attempt_log;
mod backfill;
mod batch;
mod batch_size;
mod circuit_breaker;
mod committer;
pub mod content;
pub mod coverage;
mod dead_letter_sync;
mod dead_letters;
mod decoder;
mod encoder;
mod erasures;
mod feed;
mod gate;
mod inventory;
mod journal;
mod lanes;
mod lineage;
mod location;
mod metrics;
mod missed_deletions;
mod open;
mod outbox;
mod preflight;
mod progress;
mod recent;
pub mod redaction;
mod render;
mod replay;
mod retry;
pub mod schemas;
pub mod sinks;
mod snapshot;
mod startup;
mod supervisor;
mod throttle;
mod trimmer;
pub mod unwrap;
mod verify;
pub mod versions;
mod warnings;
mod withheld;
mod worker;

#[cfg(test)]
mod tests;

use std::time::Duration;

pub use encoder::test_event;
pub use erasures::{DeliveryHistory, Erased, Reach, due_erasures};
pub use journal::{Inventory, InventoryError};
pub use outbox::{Message, Outbox};
pub use peat_gateway_api_types::SinkState;
pub use preflight::{SinkCheckError, check_sink};
pub use recent::{RecentError, recent_events};
pub use retry::retry_delay;
pub use sinks::file::retention::expire_files;
pub use snapshot::document as document_snapshot;
pub use startup::run;
pub use warnings::{gap_warnings, sink_warnings, warning_remedies};

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

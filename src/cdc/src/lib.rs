//! Delivery: a worker per sink reads the journal from its cursor, delivers, and commits the cursor.
//!
//! ```text
//!  journal (replicated, one gapless sequence per organisation)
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
//!                                  trimmer: drops what every enabled sink has
//! ```
//!
//! All of this runs on the leader only, under its epoch. What counts is the replicated cursor: it never
//! passes an event that the destination hasn't acknowledged, so a crash at any point repeats events
//! and loses none. A repeated event has the same id and the same bytes.
//!
//! * `supervisor`: which sinks have a worker.
//! * `feed`: reads ahead of a worker; `content`: documents, where the journal no longer has their events.
//! * `encoder`: the one place where an event becomes JSON.
//! * `worker`: one sink's loop, with `lanes`, `circuit_breaker`, `retry` and `progress`.
//! * `letters`, `desk`: events that a destination refused.
//! * `logbook`, `state`: how a sink is doing, for every node to show.
//! * `committer`, `trimmer`: what goes back into the replicated state.
//! * `journal`: the seam to the cluster.
//! * `sinks`: the destinations. They know neither Raft nor one another.

mod circuit_breaker;
mod committer;
pub mod content;
mod desk;
mod encoder;
mod feed;
mod journal;
mod lanes;
mod letters;
pub mod logbook;
mod metrics;
#[cfg(test)]
#[path = "../../../cluster/tests/it/support/ports.rs"]
mod ports;
mod progress;
mod retry;
pub mod sinks;
mod state;
mod supervisor;
mod trimmer;
pub mod unwrap;
pub mod versions;
mod worker;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_leader::LeaderWork;

pub use encoder::test_event;
pub use state::SinkState;

/// Delivers to every enabled sink until `work.shutdown` is cancelled, or until the cluster refuses
/// this leader's cursors; returns when all workers ended, at most two seconds later.
///
/// One run at a time per process: a run takes its metrics out of the registry when it ends.
pub async fn run(work: LeaderWork, settings: sinks::NodeSettings, registry: prometheus::Registry) {
    let shutdown = work.shutdown.clone();
    let metrics = metrics::Registered::new(registry);
    let journal = Arc::new(journal::ReplicatedJournal::new(work));
    let timing = supervisor::Timing::default();
    Box::pin(supervisor::run(journal, settings, metrics.metrics(), timing, shutdown)).await;
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

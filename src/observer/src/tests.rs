//! Tests the observer against stock Automerge peers, recorded captures and real connections.
#![expect(clippy::print_stdout, reason = "a failing test shows its seed or capture")]

mod agreement;
mod capture;
mod commit_order;
mod enrollment;
mod fake_journal;
mod fleet;
mod full_sync;
mod harness;
mod histories;
mod lifecycle;
mod light_frames;
mod limits;
mod live;
mod membership;
mod observer;
mod old_documents;
mod peat_defaults;
pub(crate) mod random;
mod relays;
mod released_versions;
mod retention;
mod simulation;
mod snapshots;
mod stock_peers;
mod uplinks;
mod young_documents;

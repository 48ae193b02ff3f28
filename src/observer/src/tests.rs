//! Tests the observer against stock Automerge peers, recorded captures and real connections.
#![expect(clippy::print_stdout, reason = "a failing test shows its seed or capture")]

mod admission;
mod backlog;
mod bench;
mod capture;
mod commit_order;
mod fake_journal;
mod fleet;
mod histories;
mod limits;
mod live;
mod membership;
mod observer;
mod published;
mod random;
mod snapshots;
mod stock_peers;

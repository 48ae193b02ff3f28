//! Snapshots of the entire state at one applied index: how they are kept, sent and installed.
//!
//! ```text
//!  keep:     a view of the rows in place, once they are in SST files
//!  send:     view ──rows in key order, part by part──► the other node
//!  receive:  rows ──► SST files ──► column families of the next generation ──state hash checked──► SnapshotData
//!  install:  SnapshotData ──► one synced write: generation, applied ID, membership, hash
//! ```
//!
//! A node's own snapshot is its state. The applied rows are in SST files before the purge that relies on
//! them, so no second copy is needed (ADR 0004, ADR 0005).
//!
//! A single write switches the state from the old generation to the new generation. After a crash,
//! the next startup removes the unused generation.

mod data;
mod format;
mod header;
mod incoming;
mod install;
mod loaded;
mod outgoing;
mod stream;
mod wrapper;

pub(crate) use data::{SnapshotBuilder, SnapshotData};
pub(crate) use format::SnapshotReader;
pub(crate) use incoming::IncomingSnapshot;
pub(super) use install::install;
pub(crate) use loaded::AddRow;
pub(super) use loaded::{drop_generation, load_rows};
pub(crate) use outgoing::OutgoingSnapshot;
pub(super) use stream::stream_organization;
pub(super) use wrapper::stream_for;
pub(crate) use wrapper::unwrapped;

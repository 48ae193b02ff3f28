//! Snapshots of the entire state at one applied index: how they are kept, sent and installed.
//!
//! ```text
//!  keep:     a view of the rows in place, once they are in SST files
//!  send:     view ──rows in key order──► <n>.tmp ──chunks──► the other node
//!  receive:  bytes ──► <n>.tmp ──every checksum, hash and key checked──► SST files
//!                              ──► column families of the next generation ──► SnapshotData
//!  install:  SnapshotData ──► one synced write: generation, applied ID, membership, hash
//! ```
//!
//! A node's own snapshot is its state. The applied rows are in SST files before the purge that relies on
//! them, so no second copy is needed (ADR 0004, ADR 0005). A file is written only for a node that is too far
//! behind to catch up from the log, and is deleted after it has been sent.
//!
//! A single write switches the state from the old generation to the new generation. After a crash,
//! the next startup removes the unused generation.

mod data;
mod file;
mod format;
mod incoming;
mod install;
mod loaded;
mod stream;
mod wrapper;

pub(crate) use data::{SnapshotBuilder, SnapshotData};
pub(crate) use file::SnapshotFile;
pub(crate) use format::SnapshotReader;
pub(crate) use incoming::IncomingSnapshot;
pub(super) use install::install;
pub(crate) use loaded::AddRow;
pub(super) use loaded::{drop_generation, load_rows};
pub(super) use stream::stream_organization;
pub(super) use wrapper::stream_for;
pub(crate) use wrapper::unwrapped;

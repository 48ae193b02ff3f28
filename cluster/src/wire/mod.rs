//! Our own encodings of consensus data, on disk and between nodes. Conversions are fallible and never panic.
//!
//! * [`entry`]: a log entry, encoded the same way in the log and in `AppendEntries`.
//! * [`rpc`]: Raft RPCs.
//! * [`stored`]: votes, positions and memberships as protobuf.

pub(crate) mod entry;
pub(crate) mod rpc;
pub(crate) mod stored;
pub(crate) mod versions;

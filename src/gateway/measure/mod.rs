//! The parts of the benchmarks that need the gateway's internals. All others are in `tools/bench`.
//!
//! * `journal`, `changes`: appends from inside a leading node. They are in the gateway's binary, so that the journal
//!   that is measured and profiled is the one that is shipped.
//! * `ceiling`: a sink's client fed from memory. Only the benchmark's process calls this code.

mod ceiling;
mod changes;
mod journal;
mod names;

pub use ceiling::Ceiling;
pub use changes::Changes;
pub(crate) use journal::drive as drive_journal;
pub use journal::{CHANGE_BYTES, Done, Order};
pub use names::{FORMATION, producer};

/// Why a measurement failed. Callers only print the reason.
type Error = Box<dyn std::error::Error + Send + Sync>;

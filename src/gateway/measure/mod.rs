//! The parts of the benchmarks that need the gateway's internals. The rest is in `src/bench`.
//!
//! * `journal`, `changes`: append to the journal from within the leader. They are part of the gateway binary,
//!   so that the journal that is measured and profiled is the one that ships.
//! * `ceiling`: feeds a sink's client from memory. Only the benchmark process calls this code.

mod ceiling;
mod changes;
mod journal;
mod names;

pub use ceiling::Ceiling;
pub use changes::Changes;
pub(crate) use journal::drive as drive_journal;
pub use journal::{CHANGE_BYTES, LoadRequest, LoadResult};
pub use names::{FORMATION, producer};

/// Why a measurement failed. Callers only print the reason.
type Error = Box<dyn std::error::Error + Send + Sync>;

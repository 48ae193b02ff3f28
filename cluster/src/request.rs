//! The result of a write, and the consistency level of a read.

use std::time::Duration;

use peat_gateway_state::Outcome;

/// A committed command, which the state machine either executed or rejected.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The state machine's result for the command.
    pub outcome: Outcome,
    /// The log index of the entry that decided the command. For a retry with an idempotency key,
    /// this is the original entry's index.
    pub index: u64,
    /// The minimum log index that a later read must request to observe this command's effect.
    pub applied_index: u64,
}

/// How fresh the state must be for a read. The default is a linearizable read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Consistency {
    /// Read this node's local state without contacting the leader.
    pub stale: bool,
    /// With `stale`: the result must include every write that is at least this old, and a node that
    /// can't guarantee that rejects the read. In a minority partition that contains the old leader, a result
    /// may be staler.
    pub max_staleness: Option<Duration>,
    /// The minimum applied index to read from. The read waits for it until the timeout, and then fails.
    pub min_index: u64,
}

//! The result of a write, and the consistency that a read asks for.

use std::time::Duration;

use peat_gateway_state::Outcome;

/// A command that the cluster decided: done or refused.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The state machine's answer to the command.
    pub outcome: Outcome,
    /// The log index of the entry that decided the command. For a retry with an idempotency key,
    /// this is the original entry's index.
    pub index: u64,
    /// The log index that a later read must demand in order to see this answer's effect.
    pub applied_index: u64,
}

/// How new the state of a read must be. The default is a linearizable read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Consistency {
    /// Read what this node has, without asking the leader.
    pub stale: bool,
    /// With `stale`: the answer must contain every write that is at least this old, and a node that
    /// can't ensure that refuses. In a minority partition that holds the old leader, an answer may
    /// be staler.
    pub max_staleness: Option<Duration>,
    /// Refuse to answer from an index below this one (waits for it, up to the timeout).
    pub min_index: u64,
}

//! Fatal errors from the leader tasks and the key check.

use peat_gateway_keys::KeyError;

/// The reason why the process must exit.
#[derive(Debug)]
pub(super) enum LeadershipError {
    /// This node's key is not the cluster's.
    WrongKey(KeyError),
    /// The leader tasks kept running after they were canceled.
    Stuck,
    /// A leader task panicked, or the state can't be read.
    Failed(String),
}

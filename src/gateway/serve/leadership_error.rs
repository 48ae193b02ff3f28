//! The failures of leader work and of the key check that end a node.

use peat_gateway_keys::KeyError;

/// Why the process must end.
#[derive(Debug)]
pub(super) enum LeadershipError {
    /// This node's key is not the cluster's.
    WrongKey(KeyError),
    /// Leader work kept running after it was told to stop.
    Stuck,
    /// Leader work panicked, or the state can't be read.
    Failed(String),
}

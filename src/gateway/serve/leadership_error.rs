//! Fatal errors from the leader tasks and the key check.

use peat_gateway_keys::KeyError;
use peat_gateway_state::ReadError;
use thiserror::Error;
use tokio::task::JoinError;

/// The reason why the process must exit.
#[derive(Debug, Error)]
pub(super) enum LeadershipError {
    /// This node's key is not the cluster's.
    #[error(transparent)]
    WrongKey(KeyError),
    #[error("the leader tasks kept running after they were canceled")]
    Stuck,
    #[error("leader tasks")]
    Panicked(#[source] JoinError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the cluster settings are missing")]
    NoSettings,
}

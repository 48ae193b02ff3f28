//! Why a read got no index.

use std::sync::Arc;

use openraft::errors::{LinearizableReadError, RaftError};
use thiserror::Error;
use tonic::Status;

use crate::node::core::SHUTTING_DOWN;
use crate::node::find_leader::NoLeader;
use crate::raft::TypeConfig;

/// Why a read got no index. The caller may retry. All reads of a round get a clone.
#[derive(Clone, Debug, Error)]
pub(crate) enum RoundError {
    #[error("too many reads are waiting")]
    Overloaded,
    #[error("{SHUTTING_DOWN}")]
    ShuttingDown,
    /// The read's own deadline passed.
    #[error("timed out")]
    DeadlinePassed,
    /// The round's request took too long.
    #[error("request timed out")]
    RequestTimedOut,
    #[error(transparent)]
    NoLeader(#[from] NoLeader),
    /// This node could not confirm its own leadership.
    #[error(transparent)]
    Unconfirmed(Arc<RaftError<TypeConfig, LinearizableReadError<TypeConfig>>>),
    /// The call to the leader failed.
    #[error("{}", .0.message())]
    Call(Status),
    #[error("the target node is no longer the leader")]
    NotLeader,
    /// The leader has no index, for the reason in its response.
    #[error("{0}")]
    LeaderUnavailable(String),
    #[error("the leader's response is empty")]
    EmptyResponse,
}

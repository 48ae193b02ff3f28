//! The result of one attempt to propose a command.

use crate::request::Committed;

/// The result of one attempt to propose a command at a leader.
#[derive(Debug)]
pub(crate) enum Attempt {
    /// The command was committed, and the state machine executed or rejected it.
    Decided(Committed),
    /// No effect: the node isn't the leader. Contains the leader that the node knows of.
    NotLeader(Option<u64>),
    /// No effect: disks are nearly full.
    NoSpace(String),
    /// No effect, for another reason.
    Unavailable(String),
    /// The command may have been committed.
    Unknown(String),
}

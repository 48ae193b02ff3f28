//! The context of the tasks that run only on the leader, and the tasks that keep every node's keys ready for leading.

pub mod prefetch_keys;
pub mod report_keys;

use std::time::Duration;

use peat_gateway_cluster::{Committed, Handle, ProposeError};
use peat_gateway_keys::Keyring;
use peat_gateway_state::command::Fence;
use peat_gateway_state::{Actor, Command, Envelope, ReadError, Reader};
use tokio_util::sync::CancellationToken;

/// Timeout for a leader task's proposal, after which its outcome is unknown.
pub const LEADER_PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The context of a leader task. It is canceled when the epoch ends, and later proposals have no effect.
#[derive(Clone)]
pub struct LeaderWork {
    /// The node through which the task proposes and reads.
    pub handle: Handle,
    /// The fence that all of the task's commands carry.
    pub fence: Fence,
    /// Decrypts stored secrets.
    pub keyring: Keyring,
    /// Canceled when the task must stop.
    pub shutdown: CancellationToken,
}

impl LeaderWork {
    /// Returns the actor that the audit log records for leader tasks.
    pub fn actor(&self) -> Actor {
        Actor {
            principal: format!("node:{}", self.handle.node_id()),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    /// Reads this node's applied state on a blocking thread.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ReadError> {
        self.handle.query_local(read).await
    }

    /// Proposes a command on behalf of a leader task.
    ///
    /// # Errors
    /// See [`ProposeError`]. After `NotLeader`, the task must stop. After `Unknown`, the command may have been
    /// applied.
    pub async fn propose(&self, command: Command) -> Result<Committed, ProposeError> {
        let envelope = Envelope::new(self.actor(), command);
        self.handle.propose_leader_work(&envelope, LEADER_PROPOSAL_TIMEOUT).await
    }
}

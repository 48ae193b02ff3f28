//! What runs only on the leader, under its epoch.

use std::time::Duration;

use peat_gateway_cluster::{Committed, Handle, ProposeError};
use peat_gateway_keys::Keyring;
use peat_gateway_state::command::Fence;
use peat_gateway_state::{Actor, Command, Envelope, ReadError, Reader};
use tokio_util::sync::CancellationToken;

/// How long a proposal of leader work may take before its outcome counts as unknown.
pub const LEADER_PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// What leader work is given. Cancelled when the epoch is lost; nothing it proposes later counts.
#[derive(Clone)]
pub struct LeaderWork {
    /// The node through which the work proposes and reads.
    pub handle: Handle,
    /// What every command of this work carries.
    pub fence: Fence,
    /// Opens what was sealed.
    pub keyring: Keyring,
    /// Cancelled when the work must end.
    pub shutdown: CancellationToken,
}

impl LeaderWork {
    /// Returns the actor that the audit log names for this work.
    pub fn actor(&self) -> Actor {
        Actor {
            principal: format!("node:{}", self.handle.node_id()),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    /// Reads what this node has applied, off the runtime's threads.
    pub async fn look<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let handle = self.handle.clone();
        let reading = tokio::task::spawn_blocking(move || read(&handle.local_view()));
        reading.await.map_err(|error| ReadError::Store { space: "wanted", source: error.into() })?
    }

    /// Proposes a command of leader work.
    ///
    /// # Errors
    /// See [`ProposeError`]. `NotLeader`: the work is over. `Unknown`: it may have happened.
    pub async fn propose(&self, command: Command) -> Result<Committed, ProposeError> {
        let envelope = Envelope::new(self.actor(), command);
        self.handle.propose_leader_work(&envelope, LEADER_PROPOSAL_TIMEOUT).await
    }
}

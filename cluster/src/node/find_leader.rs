//! Finds the connection to the leader.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use thiserror::Error;

use super::core::Raft;
use crate::transport::peers::{Peer, Peers};

/// Why there is no leader to send a request to.
#[derive(Clone, Copy, Debug, Error)]
pub(crate) enum NoLeader {
    #[error("no leader is known")]
    Unknown,
    #[error("the leader is not a member")]
    NotMember,
}

/// Determines which node the read rounds query.
pub(crate) trait FindLeader: Send + Sync + 'static {
    /// Returns the connection to the leader, or `None` if this node is the leader.
    ///
    /// # Errors
    /// No leader is known.
    fn find(&self) -> Result<Option<Arc<Peer>>, NoLeader>;
}

/// Finds the current leader for the read rounds.
pub(super) struct LeaderFinder {
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
}

impl FindLeader for LeaderFinder {
    fn find(&self) -> Result<Option<Arc<Peer>>, NoLeader> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.ok_or(NoLeader::Unknown)?;
        if leader == metrics.id {
            return Ok(None);
        }
        let member = metrics.membership_config.get_node(&leader);
        let member = member.ok_or(NoLeader::NotMember)?;
        Ok(Some(self.peers.peer(leader, &member.peer_address)))
    }
}

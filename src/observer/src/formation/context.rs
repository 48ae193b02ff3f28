//! The handles that an organization passes to each of its formations.

use std::sync::Arc;

use peat_gateway_state::ids::{AppId, DocumentKey};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use crate::journal::pipeline::Job;
use crate::journal::proposer::Proposer;
use crate::node_state::NodeState;

/// A formation's access to its organization's journal, and its shutdown signal.
#[derive(Clone)]
pub(crate) struct FormationContext<J> {
    pub observer: NodeState,
    pub proposer: Proposer<J>,
    pub jobs: mpsc::Sender<Job>,
    pub compactions: mpsc::Sender<(AppId, DocumentKey)>,
    pub shutdown: CancellationToken,
    /// Notified when the formation gets a new revision, which wakes an idle observation.
    pub revised: Arc<Notify>,
}

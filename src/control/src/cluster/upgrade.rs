//! Finishing an upgrade.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{RaiseError, VersionRaised};
use peat_gateway_state::ids::NodeId;

use crate::access::{Operation, Resource, authorize};
use crate::{Call, Cluster, Error, Kind, Reply};

/// Timeout for raising the version, which includes querying the members and proposing a command.
const RAISE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for querying the members.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);

/// Raises the cluster version.
#[derive(Clone)]
pub struct Upgrades {
    cluster: Arc<dyn Cluster>,
}

impl Upgrades {
    pub(crate) fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self { cluster }
    }

    /// Fails if [`Upgrades::finish`] would be denied or held back.
    pub(crate) async fn check(&self, call: &Call) -> Result<(), Error> {
        authorize(&call.caller, Operation::FinishUpgrade, Resource::Platform)?;
        let members = self.cluster.members(MEMBERS_TIMEOUT).await;
        let reasons =
            self.cluster.upgrade(&members).map(|one| one.held_back_by).unwrap_or_default();
        if reasons.is_empty() {
            return Ok(());
        }
        let message = format!("the upgrade is held back: {}", reasons.join("; "));
        Err(Error::new(Kind::Conflict, "upgrade_held_back", message))
    }

    /// Raises the cluster's version to the newest that every member supports. Members in `without`
    /// are ignored while they are down.
    ///
    /// # Errors
    /// `upgrade_held_back`, listing the members that don't support the version or don't respond.
    pub async fn finish(
        &self,
        call: &Call,
        without: Vec<NodeId>,
    ) -> Result<Reply<VersionRaised>, Error> {
        authorize(&call.caller, Operation::FinishUpgrade, Resource::Platform)?;
        let raised = self.cluster.raise_version(call.actor(), without, RAISE_TIMEOUT).await;
        let value = raised.map_err(|error| {
            let (kind, code) = match &error {
                RaiseError::HeldBack(_) => (Kind::Conflict, "upgrade_held_back"),
                RaiseError::Unavailable(_) => (Kind::Unavailable, "unavailable"),
                RaiseError::Unknown(_) => (Kind::UnknownOutcome, "unknown_outcome"),
            };
            Error::new(kind, code, error.to_string())
        })?;
        Ok(Reply { value, index: value.applied_index })
    }
}

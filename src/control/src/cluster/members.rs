//! Cluster membership changes.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{MembershipChanged, MembershipCommand};
use peat_gateway_state::ids::NodeId;

use crate::access::{Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Cluster, Error, Kind, Reply};

/// Timeout for a membership change, after which its outcome is unknown.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of addresses in a join request.
const JOIN_ADDRESSES_MAX: usize = 16;

/// Changes the cluster membership.
#[derive(Clone)]
pub struct Members {
    store: Store,
    cluster: Arc<dyn Cluster>,
}

impl Members {
    pub(crate) fn new(store: Store, cluster: Arc<dyn Cluster>) -> Self {
        Self { store, cluster }
    }

    /// Changes the cluster membership or transfers leadership. `expected` is the log index of the membership
    /// that the request is based on.
    ///
    /// # Errors
    /// `precondition_failed` if the membership has changed, and the errors listed on [`MembershipCommand`].
    pub async fn change(
        &self,
        call: &Call,
        order: MembershipCommand,
        expected: Option<u64>,
    ) -> Result<Reply<MembershipChanged>, Error> {
        authorize(&call.caller, Operation::ChangeMembers, Resource::Platform)?;
        if let MembershipCommand::Add { peer_address, .. } = &order {
            check_address(peer_address, "/peer_address")?;
        }
        let changing = self.cluster.change_members(order, call.actor(), expected, CHANGE_TIMEOUT);
        let changed = changing.await?;
        Ok(Reply { value: changed, index: changed.index })
    }

    /// Bootstraps the cluster described by this waiting node's configuration.
    ///
    /// # Errors
    /// `already_in_a_cluster`; unavailable if other initial members are missing.
    pub async fn bootstrap(&self, call: &Call) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ChangeMembers, Resource::Platform)?;
        self.cluster.bootstrap(CHANGE_TIMEOUT).await?;
        Ok(Reply { value: (), index: self.store.applied_index() })
    }

    /// Like [`Members::bootstrap`], with consent to a cluster beside the `ignored` ones, which are separated by commas.
    ///
    /// # Errors
    /// `foreign_cluster` if this node has no evidence of one of them.
    pub async fn bootstrap_ignoring(&self, call: &Call, ignored: &str) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ChangeMembers, Resource::Platform)?;
        let ignored: Vec<_> = ignored.split(',').map(str::to_owned).collect();
        self.cluster.bootstrap_ignoring(&ignored, CHANGE_TIMEOUT).await?;
        Ok(Reply { value: (), index: self.store.applied_index() })
    }

    /// Sends a join request for this waiting node to the members at these addresses.
    ///
    /// # Errors
    /// `already_in_a_cluster`; unavailable if no member accepts the node.
    pub async fn join(&self, call: &Call, addresses: &[String]) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ChangeMembers, Resource::Platform)?;
        if addresses.is_empty() || addresses.len() > JOIN_ADDRESSES_MAX {
            let detail = format!("specify 1 to {JOIN_ADDRESSES_MAX} member addresses");
            return Err(Error::field("invalid_addresses", "/addresses", detail));
        }
        for address in addresses {
            check_address(address, "/addresses")?;
        }
        self.cluster.join(addresses, CHANGE_TIMEOUT).await?;
        Ok(Reply { value: (), index: self.store.applied_index() })
    }
}

/// Parses a node ID from a path. A malformed ID is reported as not found.
///
/// # Errors
/// `not_found`.
pub fn node_id(text: &str) -> Result<NodeId, Error> {
    let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
    id.map(NodeId).ok_or_else(|| Error::not_found("member", text))
}

fn check_address(address: &str, pointer: &str) -> Result<(), Error> {
    let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    if port.is_some_and(|(_, port)| port.parse::<u16>().is_ok_and(|port| port > 0)) {
        return Ok(());
    }
    let truncated = address.get(..address.floor_char_boundary(128)).unwrap_or_default();
    let detail = format!("{truncated:?} is not host:port");
    let mut error = Error::field("invalid_address", pointer, detail);
    error.kind = Kind::Invalid;
    Err(error)
}

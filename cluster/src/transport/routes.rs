//! The addresses of members that have moved, until the membership records them.
//!
//! A route changes only where a call is sent. The call still names its cluster and its recipient, and any other
//! node rejects it. Routes are neither replicated nor stored.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use super::address::PeerAddress;

/// The route to each member that was found at another address than its recorded one.
#[derive(Default)]
pub(crate) struct Routes(RwLock<BTreeMap<u64, Route>>);

struct Route {
    /// The address in the membership. The route no longer applies once that changes.
    recorded: String,
    found: PeerAddress,
}

impl Routes {
    /// Returns the address at which a member was found instead of `recorded`, if any.
    pub(crate) fn get(&self, node: u64, recorded: &str) -> Option<PeerAddress> {
        let routes = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let route = routes.get(&node).filter(|route| route.recorded == recorded);
        route.map(|route| route.found.clone())
    }

    /// Returns the address at which this node calls a member.
    pub(crate) fn address_of(&self, node: u64, recorded: &str) -> String {
        let found = self.get(node, recorded);
        found.as_ref().map_or(recorded, PeerAddress::as_str).to_owned()
    }

    /// Sends a member's calls to `address`, which may be the recorded one.
    pub(crate) fn set(&self, node: u64, recorded: &str, address: &str) {
        let mut routes = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if address == recorded {
            routes.remove(&node);
        } else {
            let route = Route { recorded: recorded.to_owned(), found: PeerAddress::new(address) };
            routes.insert(node, route);
        }
    }

    /// Drops the routes that no longer apply, given each member's recorded address.
    pub(crate) fn prune(&self, recorded: &BTreeMap<u64, String>) {
        let mut routes = self.0.write().unwrap_or_else(PoisonError::into_inner);
        routes.retain(|node, route| recorded.get(node) == Some(&route.recorded));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_applies_only_until_the_membership_has_another_address() {
        let routes = Routes::default();
        routes.set(1, "old:1", "new:1");
        assert_eq!(routes.address_of(1, "old:1"), "new:1");
        assert_eq!(routes.address_of(2, "old:1"), "old:1");
        assert_eq!(routes.address_of(1, "newer:1"), "newer:1");
        routes.prune(&BTreeMap::from([(1, "old:1".to_owned())]));
        assert!(!routes.is_empty());
        routes.prune(&BTreeMap::from([(1, "new:1".to_owned())]));
        assert!(routes.is_empty());
    }
}

//! Tracks which identity is connected at each address, so that no other is dialed there.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peat_gateway_mesh::identity::EndpointId;

/// The identities of a formation's open links, by address. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Occupants(Arc<Mutex<HashMap<SocketAddr, Vec<EndpointId>>>>);

/// Counts one link until it is dropped.
pub(super) struct Occupancy(Occupants, SocketAddr, EndpointId);

impl Occupants {
    pub(super) fn enter(&self, id: EndpointId, address: Option<SocketAddr>) -> Option<Occupancy> {
        let address = canonical(address?);
        self.lock().entry(address).or_default().push(id);
        Some(Occupancy(self.clone(), address, id))
    }

    /// Whether the latest link at an address is that of another identity. Earlier ones may be about to time out.
    pub(super) fn has_other(&self, address: SocketAddr, id: EndpointId) -> bool {
        let all = self.lock();
        all.get(&canonical(address)).and_then(|ids| ids.last()).is_some_and(|last| *last != id)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<SocketAddr, Vec<EndpointId>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Occupancy {
    fn drop(&mut self) {
        let Self(occupants, address, id) = self;
        let mut all = occupants.lock();
        let ids = all.entry(*address).or_default();
        if let Some(at) = ids.iter().position(|one| one == id) {
            ids.remove(at);
        }
        if ids.is_empty() {
            all.remove(address);
        }
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

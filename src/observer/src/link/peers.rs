//! Tracks the currently connected devices for the leader's API.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};

/// A currently connected device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectedPeer {
    /// The device's endpoint ID, as 64 lowercase hex characters.
    pub peer_id: String,
    /// The device's UDP address, or `None` if the connection doesn't report one.
    pub address: Option<String>,
    /// When the connection was established, in Unix ms.
    pub connected_since: u64,
    /// The handshake with which the device authenticated.
    pub dialect: Dialect,
    /// The number of documents that the device has listed or announced and that aren't journaled yet. May be
    /// slightly stale.
    pub documents_behind: u64,
}

type ByLink = BTreeMap<u64, ConnectedPeer>;

/// The connected devices of all formations. Empty unless this node is the leader. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    links: Arc<RwLock<BTreeMap<(OrgId, AppId), ByLink>>>,
}

impl Peers {
    /// Returns a formation's connected devices, ordered by ID. A device with several connections appears once.
    pub fn connected(&self, org: &OrgId, app: &AppId) -> Vec<ConnectedPeer> {
        let links = self.links.read().unwrap_or_else(PoisonError::into_inner);
        let mut peers = BTreeMap::new();
        for peer in links.get(&(org.clone(), app.clone())).into_iter().flat_map(BTreeMap::values) {
            // Links are ordered by age. The oldest gives the time of connection, the newest the
            // address.
            peers
                .entry(peer.peer_id.clone())
                .and_modify(|known: &mut ConnectedPeer| {
                    known.address.clone_from(&peer.address);
                    known.documents_behind = known.documents_behind.max(peer.documents_behind);
                })
                .or_insert_with(|| peer.clone());
        }
        peers.into_values().collect()
    }

    pub(crate) fn add(&self, org: &OrgId, app: &AppId, link: u64, peer: ConnectedPeer) {
        let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
        links.entry((org.clone(), app.clone())).or_default().insert(link, peer);
    }

    /// Records how many of each device's documents aren't journaled yet.
    pub(crate) fn record_lag(&self, org: &OrgId, app: &AppId, lag_of: impl Fn(&PublicKey) -> u64) {
        let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
        let formation = links.get_mut(&(org.clone(), app.clone()));
        for peer in formation.into_iter().flat_map(BTreeMap::values_mut) {
            peer.documents_behind =
                PublicKey::from_hex(&peer.peer_id).map_or(0, |key| lag_of(&key));
        }
    }

    pub(crate) fn remove(&self, org: &OrgId, app: &AppId, link: u64) {
        let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(formation) = links.get_mut(&(org.clone(), app.clone())) {
            formation.remove(&link);
        }
    }

    pub(crate) fn clear(&self, org: &OrgId, app: &AppId) {
        let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
        links.remove(&(org.clone(), app.clone()));
    }
}

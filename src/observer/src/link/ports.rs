//! The UDP port of each formation, which devices know.
//!
//! With a fixed `PEAT_MESH_BIND` a formation's port is that port plus the formation's slot, which the cluster keeps: the
//! same on every node for the formation's whole life. With port 0 the system picks a port, which stays while this process runs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_state::ids::{AppId, OrgId};

/// Most formations whose ports are remembered. At the limit all are forgotten, and a formation that begins
/// again may get another one.
const PORTS_MAX: usize = 10_000;

type ByFormation = BTreeMap<(OrgId, AppId), u16>;

/// The port that each formation had last on this node. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Ports(Arc<Mutex<ByFormation>>);

impl Ports {
    pub(crate) fn last(&self, org: &OrgId, app: &AppId) -> Option<u16> {
        let ports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        ports.get(&(org.clone(), app.clone())).copied()
    }

    pub(crate) fn note(&self, org: &OrgId, app: &AppId, port: u16) {
        let mut ports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if ports.len() >= PORTS_MAX {
            ports.clear();
        }
        ports.insert((org.clone(), app.clone()), port);
    }
}

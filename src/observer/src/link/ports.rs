//! Tracks the UDP port at which devices reach each formation.
//!
//! With a fixed `PEAT_MESH_BIND`, a formation's port is that port plus the formation's slot. The slot is
//! replicated, so the port is the same on every node for the formation's lifetime. With port 0, the OS picks
//! a port, which is reused for as long as this process runs. Formations on the shared port have no slot.
//! For `PEAT_MESH_PORT_FALLBACK`, see `BoundPorts` in the service layer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_state::ids::{AppId, OrgId};

use super::shared_port::SharedPort;

/// Maximum number of formations whose ports are tracked. At the limit, all entries are cleared, and a
/// formation that restarts may get a different port.
const PORTS_MAX: usize = 10_000;

type ByFormation = BTreeMap<(OrgId, AppId), u16>;

/// The port that each formation last used on this node, and the port that formations share. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Ports(Arc<Mutex<ByFormation>>, SharedPort);

impl Ports {
    pub(crate) fn shared(&self) -> &SharedPort {
        &self.1
    }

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

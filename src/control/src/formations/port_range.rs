//! Finds the formations that devices can't connect to, because they have no UDP port in the exposed range.
//!
//! Slots are replicated and the mesh settings are the same on all nodes, so any node can tell without the leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peat_gateway_api_types::{Gap, GapReason};
use peat_gateway_state::record::{Formation, MESH_SLOTS_MAX};

use crate::formations::mesh_address::MeshAddresses;

/// The UDP ports at which devices can reach the gateway. Clones share the range.
#[derive(Clone)]
pub struct PortRange {
    addresses: Arc<MeshAddresses>,
    /// The number of exposed ports; 0 if all are exposed.
    exposed: Arc<AtomicU64>,
}

impl PortRange {
    pub(crate) fn new(addresses: Arc<MeshAddresses>) -> Self {
        Self { addresses, exposed: Arc::default() }
    }

    /// Sets how many ports are exposed, starting at the first formation's. 0, the default, means all.
    pub fn set_exposed(&self, ports: u64) {
        self.exposed.store(ports, Ordering::Relaxed);
    }

    /// Whether formations are assigned fixed ports.
    pub(crate) fn is_fixed(&self) -> bool {
        self.addresses.bind.port() != 0
    }

    /// Returns why devices can't connect to a formation; `None` if they can, or if ports aren't fixed.
    pub fn gap(&self, formation: &Formation) -> Option<Gap> {
        if formation.uses_shared_port() || !self.is_fixed() {
            return None;
        }
        let first = self.addresses.bind.port();
        let exposed = self.exposed.load(Ordering::Relaxed);
        let Unreachable { cause, remedy } = problem(first, exposed, formation.mesh_slot)?;
        Some(Gap {
            reason: GapReason::PortNotExposed,
            document: None,
            device: None,
            detail: format!("devices can't connect, because {cause}"),
            remedy,
            since: formation.created_at,
        })
    }
}

/// Why devices can't reach a port, and how to fix that.
#[derive(Debug, PartialEq)]
struct Unreachable {
    cause: String,
    remedy: String,
}

/// Returns the cause and the remedy if `slot` is outside the `exposed` ports that start at `first`.
fn problem(first: u16, exposed: u64, slot: Option<u16>) -> Option<Unreachable> {
    let Some(slot) = slot else {
        return Some(Unreachable {
            cause: format!(
                "all {MESH_SLOTS_MAX} fixed UDP ports were assigned when the formation was created"
            ),
            remedy: "create it again on the shared port, or after deleting another formation"
                .into(),
        });
    };
    let port = u64::from(first) + u64::from(slot);
    let needed = u64::from(slot) + 1;
    if port > u64::from(u16::MAX) {
        return Some(Unreachable {
            cause: format!(
                "the formation's UDP port would be {port}, and the highest port is {}",
                u16::MAX
            ),
            remedy: format!(
                "lower the port in PEAT_MESH_BIND to {} or less on every node, which changes every formation's port",
                u16::MAX - slot
            ),
        });
    }
    (exposed != 0 && needed > exposed).then(|| {
        let last = u64::from(first) + exposed - 1;
        Unreachable { cause: format!("UDP port {port} is outside the exposed range {first}-{last}"),
            remedy: format!(
"expose the port and set PEAT_MESH_SERVICE_PORTS to at least {needed} on every node \
                 (in the Helm chart, `mesh.formations` does both)") }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slots_outside_the_range_are_reported() {
        for (first, exposed, slot) in [(11_204, 8, 7), (11_204, 0, 4095), (65_534, u64::MAX, 1)] {
            assert_eq!(problem(first, exposed, Some(slot)), None);
        }
        for (first, exposed, slot, cause, remedy) in [
            (11_204, 8, Some(8), "11212 is outside the exposed range 11204-11211", "at least 9"),
            (65_534, 0, Some(2), "would be 65536", "65533 or less"),
            (11_204, 0, None, "all 4096 fixed UDP ports", "on the shared port"),
        ] {
            let found = problem(first, exposed, slot).unwrap();
            assert!(found.cause.contains(cause) && found.remedy.contains(remedy), "{found:?}");
        }
    }
}

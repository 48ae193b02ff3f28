//! Settings that persist between runs: the ports and the number of nodes.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::DevError;
use super::directory::write_private;
use super::ports::bind_tcp;

/// Maximum number of nodes. More would only slow down a single machine.
pub(super) const NODES_MAX: u16 = 9;

/// The plan, as stored in `dev.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    /// Peer port (TCP) of each node.
    pub(super) peer_ports: Vec<u16>,
    /// Port (UDP) of the device that is a static peer.
    pub(super) mesh_node_port: u16,
}

impl Plan {
    /// Loads the plan from an earlier run, or creates and stores a new one.
    ///
    /// # Errors
    /// The directory was created with a different number of nodes, or one of the plan's ports is in use.
    pub(super) fn load_or_create(directory: &Path, nodes: u16) -> Result<Self, DevError> {
        let path = directory.join("dev.json");
        let failed =
            |source| DevError::Directory { path: path.clone(), action: "read".into(), source };
        let plan = match std::fs::read(&path) {
            Ok(bytes) => {
                let plan: Self = serde_json::from_slice(&bytes)
                    .map_err(|error| failed(std::io::Error::new(ErrorKind::InvalidData, error)))?;
                plan.check(directory, nodes)?;
                plan
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let plan = Self::make(nodes)?;
                let json = serde_json::to_vec_pretty(&plan).expect("numbers always serialize");
                write_private(&path, &json)?;
                plan
            }
            Err(error) => return Err(failed(error)),
        };
        Ok(plan)
    }

    fn make(nodes: u16) -> Result<Self, DevError> {
        let no_port = |source| DevError::Port { port: 0, source };
        // Keep all listeners open until every port is chosen, so that none is assigned twice.
        let mut existing = Vec::new();
        let mut peer_ports = Vec::new();
        for _ in 0..nodes {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(no_port)?;
            peer_ports.push(listener.local_addr().map_err(no_port)?.port());
            existing.push(listener);
        }
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(no_port)?;
        let mesh_node_port = socket.local_addr().map_err(no_port)?.port();
        Ok(Self { peer_ports, mesh_node_port })
    }

    fn check(&self, directory: &Path, nodes: u16) -> Result<(), DevError> {
        let existing = self.peer_ports.len();
        if existing != usize::from(nodes) {
            return Err(DevError::OtherNodes {
                path: directory.to_owned(),
                existing,
                requested: nodes,
            });
        }
        for port in &self.peer_ports {
            bind_tcp(*port)?;
        }
        let address = (Ipv4Addr::LOCALHOST, self.mesh_node_port);
        UdpSocket::bind(address)
            .map(drop)
            .map_err(|source| DevError::Port { port: self.mesh_node_port, source })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_run_reuses_the_ports_and_rejects_a_different_node_count() {
        let root = tempfile::tempdir().unwrap();
        let plan = Plan::load_or_create(root.path(), 3).unwrap();
        assert_eq!(plan.peer_ports.len(), 3);
        assert_eq!(Plan::load_or_create(root.path(), 3).unwrap(), plan);
        let error = Plan::load_or_create(root.path(), 5).unwrap_err();
        assert!(error.to_string().contains("--nodes 3"), "{error}");
    }

    #[test]
    fn a_corrupt_plan_is_rejected_not_replaced() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("dev.json"), "{\"peer_ports\": 1}").unwrap();
        assert!(Plan::load_or_create(root.path(), 3).is_err());
        assert_eq!(std::fs::read(root.path().join("dev.json")).unwrap().len(), 17);
    }
}

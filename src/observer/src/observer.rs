//! The state shared by all formations that a gateway node observes.

use peat_gateway_control::Service;

use super::link::peers::Peers;
use super::link::ports::Ports;
use super::link::troubles::Troubles;
use super::metrics::Metrics;

/// A gateway node as the observer of meshes. Made once for the process, so it outlasts each leadership. Cheap to clone.
#[derive(Clone)]
pub struct Observer {
    /// The gateway's node name in every mesh, from which its endpoint id is derived.
    pub node_name: String,
    /// The observer's counters and gauges.
    pub metrics: Metrics,
    /// Filled with the connected mesh nodes, while this node leads.
    pub peers: Peers,
    /// The UDP port that each formation had last, and gets again when this node leads again.
    pub ports: Ports,
    /// Mesh nodes that can't be joined.
    pub troubles: Troubles,
    /// Decides about devices that enrol over a mesh, and knows where formations listen.
    pub service: Service,
}

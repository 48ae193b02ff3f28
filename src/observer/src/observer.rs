//! What a gateway node passes to the observer. No other module sees the whole [`Service`].

use std::sync::Arc;

use peat_gateway_control::Service;

use super::link::peer_errors::PeerErrors;
use super::link::peers::Peers;
use super::link::ports::Ports;
use super::metrics::Metrics;
use super::node_state::NodeState;

/// A gateway node's observer state. Created once per process, so it survives leader changes. Cheap to clone.
#[derive(Clone)]
pub struct Observer {
    /// The gateway's node name in every mesh, from which its endpoint ID is derived.
    pub node_name: String,
    /// The observer's counters and gauges.
    pub metrics: Metrics,
    /// The connected devices. Populated only while this node is the leader.
    pub peers: Peers,
    /// The UDP port that each formation last used, which it reuses if this node becomes leader again.
    pub ports: Ports,
    /// Devices that the gateway can't connect to.
    pub peer_errors: PeerErrors,
    /// Handles enrollment over the mesh protocol, and provides the formations' listen addresses.
    pub service: Service,
}

impl From<Observer> for NodeState {
    fn from(observer: Observer) -> Self {
        let Observer { node_name, metrics, peers, ports, peer_errors, service } = observer;
        Self {
            node_name,
            metrics,
            peers,
            ports,
            peer_errors,
            enrollment: Arc::new(service.enrollment.clone()),
            formations: Arc::new(service.formations.clone()),
            gateway_certificates: Arc::new(service.gateway_certificates.clone()),
            rejections: service.rejections.clone(),
            settings: Default::default(),
        }
    }
}

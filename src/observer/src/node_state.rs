//! The state shared by all formations that a gateway node observes.

use std::sync::Arc;

use peat_gateway_control::enrollment::{Enrollment, GatewayCertificates};
use peat_gateway_control::formations::Formations;
use peat_gateway_control::rejections::RejectionLog;
use tokio::sync::watch;

use super::link::peer_errors::PeerErrors;
use super::link::peers::Peers;
use super::link::ports::Ports;
use super::metrics::Metrics;

/// An [`Observer`](crate::Observer) with only the use cases that observing needs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeState {
    pub node_name: String,
    pub metrics: Metrics,
    pub peers: Peers,
    pub ports: Ports,
    pub peer_errors: PeerErrors,
    pub enrollment: Arc<Enrollment>,
    pub formations: Arc<Formations>,
    pub gateway_certificates: Arc<GatewayCertificates>,
    pub rejections: RejectionLog,
    /// Follows [`Journal::settings_counter`](crate::journal::Journal::settings_counter). The cluster's own channel would
    /// wake every formation for each change of a document.
    pub settings: watch::Sender<u64>,
}

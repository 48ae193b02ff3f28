//! What a node is told at its start.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use iroh::SecretKey;
use zeroize::Zeroizing;

use super::collections::Collections;
use super::habits::Habits;
use super::workload::Workload;
use crate::bundle::CertificateBundle;
use crate::endpoint::PeerAddress;

/// How fast a node syncs.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Pacing {
    /// As published nodes: 100 tokens per peer, 10 more every 100 ms, 100 ms between two syncs of
    /// one document, a full pass every 5 s; syncs beyond these limits are dropped.
    #[default]
    Stock,
    /// No limiter; a full pass every second.
    Unlimited,
}

impl Pacing {
    /// Returns how often everything is offered again.
    pub(super) fn poll_interval(self) -> Duration {
        match self {
            Self::Stock => Duration::from_secs(5),
            Self::Unlimited => Duration::from_secs(1),
        }
    }
}

/// What a write does to a document's history.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum History {
    /// Whatever the node's [`Habits`] imply.
    #[default]
    Default,
    /// Every write starts an unrelated history, as in peat-protocol's typed collections.
    Fresh,
    /// A latest-only document is a single change whose operation counter continues the previous
    /// one's, as in peat-mesh since 0.9.0-rc.50.
    OneChange,
}

/// What a node is told at its start.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The name by which peers know the node.
    pub node_name: String,
    /// The key whose public half is the node's endpoint id; by default derived from the secret and
    /// the name. Peers that demand certificates need the certified key here.
    pub endpoint_key: Option<SecretKey>,
    /// The formation's id.
    pub formation_id: String,
    /// The formation's secret.
    pub formation_secret: Zeroizing<[u8; 32]>,
    /// UDP address to listen on; port 0 chooses one.
    pub bind: SocketAddr,
    /// Peers to dial until there is a link to each.
    pub peers: Vec<PeerAddress>,
    /// The certificates of the peers that may connect; with `None` the node demands no certificate.
    pub certified: Option<Arc<CertificateBundle>>,
    /// Which collections are synced how.
    pub collections: Collections,
    /// Limits on how fast the node starts syncs.
    pub pacing: Pacing,
    /// Whether the node is patient with its peers, or behaves as a published node does.
    pub habits: Habits,
    /// What a write does to a document's history.
    pub history: History,
    /// Whether a write re-creates a document that has a tombstone, instead of failing. The node
    /// keeps sending the tombstone.
    pub writes_after_tombstone: bool,
    /// Whether every frame of a gentle node travels in a batch of its own, as nodes since 0.9.0-rc.25 send them.
    pub batched: bool,
    /// Changes that the node generates by itself, if any.
    pub workload: Option<Workload>,
    /// A directory, for this node alone, that keeps documents between runs. With `None` documents
    /// live in memory only.
    pub state_directory: Option<PathBuf>,
}

impl NodeConfig {
    /// Returns a configuration with stock pacing, gentle habits, no peers and no workload, on a free loopback port.
    #[must_use]
    pub fn new(
        node_name: impl Into<String>,
        formation_id: impl Into<String>,
        formation_secret: Zeroizing<[u8; 32]>,
    ) -> Self {
        Self {
            node_name: node_name.into(),
            endpoint_key: None,
            formation_id: formation_id.into(),
            formation_secret,
            bind: SocketAddr::from(([127, 0, 0, 1], 0)),
            peers: Vec::new(),
            certified: None,
            collections: Collections::default(),
            pacing: Pacing::Stock,
            habits: Habits::default(),
            history: History::default(),
            writes_after_tombstone: false,
            batched: false,
            workload: None,
            state_directory: None,
        }
    }
}

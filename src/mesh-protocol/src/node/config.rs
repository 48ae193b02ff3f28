//! Configuration of a simulated device.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use iroh::SecretKey;
use zeroize::Zeroizing;

use super::collections::Collections;
use super::profile::PeerProfile;
use super::workload::Workload;
use crate::bundle::CertificateBundle;
use crate::endpoint::PeerAddress;

/// How fast a device syncs.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Pacing {
    /// Like released peat-mesh versions: 100 tokens per peer, refilled by 10 every 100 ms; 100 ms between two
    /// syncs of one document; and a full pass every 5 s. Syncs beyond these limits are dropped.
    #[default]
    Stock,
    /// No rate limit, and a full pass every second.
    Unlimited,
}

impl Pacing {
    /// Returns the interval at which all documents are offered again.
    pub(super) fn poll_interval(self) -> Duration {
        match self {
            Self::Stock => Duration::from_secs(5),
            Self::Unlimited => Duration::from_secs(1),
        }
    }
}

/// How a write affects a document's history.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum History {
    /// Determined by the device's [`PeerProfile`].
    #[default]
    Default,
    /// Every write starts an unrelated history, as in peat-protocol's typed collections.
    Fresh,
    /// A latest-only document is a single change whose operation counter continues the previous
    /// one's, as in peat-mesh since 0.9.0-rc.50.
    OneChange,
}

/// The startup configuration of a simulated device.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The name by which peers know the device.
    pub node_name: String,
    /// The key whose public key is the device's endpoint ID. Derived from the secret and the name by default.
    /// To connect to peers that require certificates, set this to the certified key.
    pub endpoint_key: Option<SecretKey>,
    /// The formation ID.
    pub formation_id: String,
    /// The formation's secret.
    pub formation_secret: Zeroizing<[u8; 32]>,
    /// UDP address to listen on. Port 0 selects a free port.
    pub bind: SocketAddr,
    /// Peers to dial until there is a link to each.
    pub peers: Vec<PeerAddress>,
    /// The certificates of the peers that may connect. With `None`, the device doesn't require certificates.
    pub certified: Option<Arc<CertificateBundle>>,
    /// The sync mode of each collection.
    pub collections: Collections,
    /// Limits on how fast the device starts syncs.
    pub pacing: Pacing,
    /// Whether the device tolerates peer failures, or imitates a released library version.
    pub peer_profile: PeerProfile,
    /// How a write affects a document's history.
    pub history: History,
    /// Whether a write re-creates a document that has a tombstone, instead of failing. The device
    /// keeps sending the tombstone.
    pub writes_after_tombstone: bool,
    /// Whether a gentle device wraps each frame in its own batch, as peat-mesh does since 0.9.0-rc.25.
    pub batched: bool,
    /// Changes that the device generates automatically, if any.
    pub workload: Option<Workload>,
    /// A directory, used only by this device, that persists documents across runs. With `None`, documents are
    /// kept only in memory.
    pub state_directory: Option<PathBuf>,
}

impl NodeConfig {
    /// Returns a configuration with stock pacing, the gentle profile, no peers and no workload, on a free
    /// loopback port.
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
            peer_profile: PeerProfile::default(),
            history: History::default(),
            writes_after_tombstone: false,
            batched: false,
            workload: None,
            state_directory: None,
        }
    }
}

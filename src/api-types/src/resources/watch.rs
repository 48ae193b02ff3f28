//! API type for the first message of a watch.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The first message of a watch.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WatchHello {
    /// The cluster's ID; null until the node belongs to one.
    pub cluster: Option<String>,
    /// The name of the responding node.
    pub node: String,
    /// The build that the node runs.
    pub build: String,
    /// The hash of the UI that the node serves.
    pub ui: String,
    /// The cluster's version.
    pub version: u16,
    /// The log index that the node has applied. The stream reports every later change.
    pub index: u64,
    /// The node's clock: Unix time in ms.
    pub now_ms: u64,
}

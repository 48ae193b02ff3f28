//! API type for the first message of a watch.

use serde::Serialize;
use utoipa::ToSchema;

/// The first message of a watch.
#[derive(Serialize, ToSchema)]
pub(crate) struct WatchHello {
    /// The cluster's ID; null until the node belongs to one.
    pub(crate) cluster: Option<String>,
    /// The name of the responding node.
    pub(crate) node: String,
    /// The build that the node runs.
    pub(crate) build: String,
    /// The hash of the UI that the node serves.
    pub(crate) ui: String,
    /// The cluster's version.
    pub(crate) version: u16,
    /// The log index that the node has applied. The stream reports every later change.
    pub(crate) index: u64,
    /// The node's clock: Unix time in ms.
    pub(crate) now_ms: u64,
}

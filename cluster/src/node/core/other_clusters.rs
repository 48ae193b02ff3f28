//! The state behind the rule of `node::other_clusters`.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::evidence::Evidence;

/// What a node knows about other clusters, and whether that can keep it from serving.
pub(crate) struct OtherClusters {
    pub(crate) evidence: Arc<Evidence>,
    /// Cleared permanently once the node is known to have data or to have joined a cluster.
    pub(crate) may_be_empty: AtomicBool,
    /// Whether the node has a peer listener, at which members of another cluster may call it.
    pub(crate) has_listener: bool,
    /// How long an empty node waits for a listing of its backup destination.
    pub(crate) listing_timeout: Duration,
    /// Whether another node may bootstrap a cluster with this one, without an operator.
    pub(crate) is_initial_member: bool,
    /// The file with the ignored clusters. The lock orders its writes.
    pub(crate) ignored_file: tokio::sync::Mutex<PathBuf>,
}

//! The rule's interface to the gateway's other crates.

use std::collections::BTreeSet;
use std::time::Duration;

use peat_gateway_host::problems::Diagnosis;

use crate::evidence::ShortClusterId;
use crate::handle::Handle;
use crate::membership::MembershipError;

/// The rule against an accidental second cluster.
impl Handle {
    /// Describes the evidence of another cluster where this node's own should be, if there is any.
    pub fn other_cluster(&self) -> Option<Diagnosis> {
        super::problem(&self.parts.core)
    }

    /// Reports which clusters have backups at this node's destination, by the first eight digits of their IDs.
    pub fn set_clusters_with_backups(&self, clusters: &BTreeSet<String>) {
        let clusters = clusters.iter().filter_map(|cluster| ShortClusterId::parse(cluster));
        self.parts.core.other_clusters.evidence.set_backups(clusters.collect());
    }

    /// Records an operator's consent to a cluster beside the `ignored` ones. A node that waits for a request then acts as
    /// in [`Handle::bootstrap`].
    ///
    /// Dropping the future may leave the consent recorded.
    ///
    /// # Errors
    /// Rejected if this node has no evidence of one of the clusters; otherwise as for [`Handle::bootstrap`].
    pub async fn bootstrap_ignoring(
        &self,
        ignored: &[String],
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        self.parts.bootstrapper().bootstrap_ignoring(ignored, timeout).await
    }
}

//! An operator's decision that this node's cluster is separate from certain others.
//!
//! It names those clusters and is kept in the data directory. So it is lost with the disk, and never covers the loss of the
//! cluster that it allowed.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use peat_gateway_host::private_file;
use peat_gateway_state::outcome::RejectionKind;

use super::findings;
use crate::blocking::blocking;
use crate::evidence::ShortClusterId;
use crate::membership::{MembershipError, code};
use crate::node::core::Core;

/// The file in the data directory that lists the ignored clusters.
pub(crate) const FILE: &str = "ignored-clusters";

/// Reads the ignored clusters. Without a readable file there are none, which at worst raises the problem again.
pub(crate) fn read(file: &Path) -> BTreeSet<ShortClusterId> {
    ShortClusterId::parse_list(&fs::read_to_string(file).unwrap_or_default())
}

/// Ignores the clusters that an operator names.
///
/// # Errors
/// This node has no evidence of one of them, so consent can't be given in advance. Or the disk failed.
pub(crate) async fn give(core: &Core, named: &[String]) -> Result<(), MembershipError> {
    let found: BTreeSet<_> = findings(core).iter().map(|finding| finding.cluster).collect();
    let known = &found | &core.other_clusters.evidence.ignored();
    let mut clusters = BTreeSet::new();
    for text in named {
        let cluster = ShortClusterId::parse(text).filter(|cluster| known.contains(cluster));
        clusters.insert(cluster.ok_or_else(|| not_found(text, &found))?);
    }
    add(core, clusters).await.map_err(|error| {
        MembershipError::Unavailable(format!(
            "could not write {FILE} in the data directory: {error}"
        ))
    })
}

fn not_found(named: &str, found: &BTreeSet<ShortClusterId>) -> MembershipError {
    let advice = if found.is_empty() {
        "send the request to a node that reports the problem other_cluster".to_owned()
    } else {
        format!("it has evidence of {}", ShortClusterId::list(found))
    };
    let detail =
        format!("could not ignore {named:?}: this node knows no such other cluster; {advice}");
    MembershipError::rejected(RejectionKind::Conflict, code::FOREIGN_CLUSTER, detail)
}

/// Adds to the ignored clusters, first on the disk.
pub(super) async fn add(core: &Core, clusters: BTreeSet<ShortClusterId>) -> io::Result<()> {
    let state = &core.other_clusters;
    let file = state.ignored_file.lock().await;
    let before = state.evidence.ignored();
    if clusters.is_subset(&before) {
        return Ok(());
    }
    let all = &before | &clusters;
    let path = file.clone();
    let content = ShortClusterId::list(&all);
    let written = blocking(move || private_file::replace(&path, content.as_bytes())).await;
    written.map_err(|error| io::Error::other(error.to_string()))??;
    state.evidence.set_ignored(all);
    let clusters = ShortClusterId::list(&clusters);
    tracing::warn!(clusters, "ignoring other clusters at an operator's request");
    Ok(())
}

/// Returns the ignored clusters that this node passes on to its peers. Its own is left out: it may have joined a cluster
/// that it once ignored.
pub(crate) fn shared(core: &Core) -> BTreeSet<ShortClusterId> {
    let mut ignored = core.other_clusters.evidence.ignored();
    ignored.retain(|cluster| Some(*cluster) != core.cluster_id().map(ShortClusterId::of));
    ignored
}

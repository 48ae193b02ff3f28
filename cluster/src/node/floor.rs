//! Raises a cluster of an earlier release to the oldest version at which this build serves.
//!
//! Nothing outside `apply` knows the versions below [`FLOOR_VERSION`]. A node that served there would write what the
//! earlier builds around it can't read, and one that raised the version among them would stop them all. So it does neither:
//!
//! ```text
//!  data below the floor ──► a member runs an earlier build? ── yes ──► exit, with the data untouched
//!                                        └── no ──► consensus starts ──► the leader raises the version ──► serve
//! ```
//!
//! A member that is down doesn't hold this up, because nobody could remove a lost one while nothing serves.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_state::query;
use peat_gateway_state::version_gates::FLOOR_VERSION;

use super::core::Core;
use super::departure::Exit;
use super::raise::VersionUpgrader;
use super::read::view::read;
use super::status;
use super::versions::QUERY_TIMEOUT;
use crate::blocking::blocking;
use crate::config::ClusterConfig;
use crate::error::StartError;
use crate::identity::Identity;
use crate::raft::StoredMembership;
use crate::request::Consistency;
use crate::status::NodeVersions;
use crate::store::restore::{Directory, Keep, Survivor};
use crate::store::{NodeIdentity, View};
use crate::transport::peers::Peers;
use crate::transport::tls::PeerCertificates;
use crate::wire::versions::versions_from_wire;

/// What an operator does about a cluster below the floor that can't be stopped as a whole.
pub(super) const REMEDY: &str =
    "upgrade every node to 0.1.2, and finalize that first with `peat-gateway cluster upgrade`";
/// Minimum interval between two looks at the version.
const INTERVAL: Duration = Duration::from_millis(100);

/// Fails if the node's data is below the floor, and another member runs an earlier build. Changes nothing.
pub(super) async fn check_members(config: &ClusterConfig) -> Result<(), StartError> {
    let data_dir = config.data_dir.clone();
    // Opening the directory reports whatever keeps it from being read here.
    let Ok(Some((known, version, membership))) = blocking(move || read_below(&data_dir)).await
    else {
        return Ok(());
    };
    let load = |files| PeerCertificates::load(files, &config.peer_address).map(Arc::new);
    let certificates = config.peer_tls.as_ref().map(load).transpose();
    let certificates = certificates.map_err(|error| StartError::Tls(error.to_string()))?;
    let peers = &Peers::new(Arc::new(Identity::new(known.node_id, known.cluster_id)), certificates);
    let others = membership.nodes().filter(|(node, _)| **node != known.node_id);
    let queries = others.map(|(node, member)| async move {
        let peer = peers.peer(*node, &member.peer_address);
        let response = tokio::time::timeout(QUERY_TIMEOUT, status::query(&peer)).await;
        let versions = response.ok().and_then(|response| response.ok()?.versions);
        (member.peer_address.clone(), versions.map(versions_from_wire))
    });
    match objection(version, join_all(queries).await) {
        Some(reason) => Err(StartError::EarlierBuilds(reason)),
        None => Ok(()),
    }
}

/// Returns a stopped node's identity, cluster version and members, if that version is below the floor.
fn read_below(data_dir: &Path) -> Option<(NodeIdentity, u16, StoredMembership)> {
    if Directory::marked_version(data_dir)? >= FLOOR_VERSION {
        return None;
    }
    let directory = Directory::create(data_dir).ok()?;
    let node = Survivor::open(&directory, directory.lock().ok()?).ok()?;
    let version = node.cluster_version(Keep::Committed).filter(|one| *one < FLOOR_VERSION)?;
    Some((node.identity, version, node.membership().ok()?))
}

/// Returns why this node must stay out of a cluster with these members, given by address.
fn objection(version: u16, members: Vec<(String, Option<NodeVersions>)>) -> Option<String> {
    let earlier =
        members.into_iter().filter(|(_, one)| one.is_some_and(|one| one.min < FLOOR_VERSION));
    let addresses = Vec::from_iter(earlier.map(|(address, _)| address));
    (!addresses.is_empty()).then(|| {
        format!(
            "the cluster has version {version}, and an earlier build still runs at {}, but this build needs version \
             {FLOOR_VERSION}. Start the earlier build here again, {REMEDY}. Or stop every node, and then replace them all",
            addresses.join(", ")
        )
    })
}

/// Returns the version in a view if it is below the floor. A cluster without settings has none.
fn version_below(view: &View) -> Option<u16> {
    let settings = query::settings(view).ok().flatten()?;
    Some(settings.version).filter(|version| *version < FLOOR_VERSION)
}

/// Waits while this node's state is below the floor.
pub(crate) async fn wait(core: &Core) {
    let mut changes = core.store.changes();
    if let Some(version) = version_below(&core.store.view()) {
        tracing::info!(version, "migrating the data of an earlier release; this needs a quorum");
    }
    while version_below(&core.store.view()).is_some() && changes.changed().await.is_ok() {}
}

/// Raises the version to the floor if this node leads. Makes the node exit if an earlier build has started since it has.
pub(super) async fn migrate(upgrader: VersionUpgrader<'_>, exit: &Exit) {
    let core = upgrader.core;
    let mut changes = core.store.changes();
    while upgrader.versions.cluster_version() < FLOOR_VERSION {
        if version_below(&core.store.view()).is_none() {
            if changes.changed().await.is_err() {
                return;
            }
        // A node that replays an old log passes through versions that its cluster has left.
        } else if let Ok(view) =
            read(core, upgrader.versions.reads, Consistency::default(), QUERY_TIMEOUT).await
            && let Some(version) = version_below(&view)
        {
            let members = status::members(core, QUERY_TIMEOUT).await;
            // A voter that takes entries but doesn't respond here may still run an earlier build.
            let voters = members.iter().filter(|member| member.voter);
            let has_quorum = 2 * voters.clone().filter(|voter| voter.versions.is_some()).count()
                > voters.count();
            let builds = members.into_iter().map(|member| (member.peer_address, member.versions));
            if let Some(reason) = objection(version, builds.collect()) {
                return exit.fail(reason);
            }
            if has_quorum
                && core.leader() == Some(core.node_id())
                && let Err(error) = upgrader.raise_to(upgrader.own_actor(), FLOOR_VERSION).await
            {
                tracing::warn!(%error, "could not migrate the data; retrying");
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

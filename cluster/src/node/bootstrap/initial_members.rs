//! Bootstraps a cluster from its initial members, exactly once.
//!
//! ```text
//!  smallest address        others
//!  Identify ─────────────► identity       until all have responded and know the token
//!  generates and persists the cluster ID
//!  Adopt ────────────────► persist the ID a node from another cluster rejects it, aborting the bootstrap
//!  initialize (the membership is the first log entry)
//!  elected ──────────────► Raft replicates the log
//! ```
//!
//! Each step is idempotent and is durable before the next one starts, so the bootstrap resumes after a crash
//! at any point. Two bootstraps can't form two clusters from the same nodes, because a node persists only one
//! cluster ID, once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::errors::{InitializeError, RaftError};
use peat_gateway_crypto::random;
use thiserror::Error;

use crate::blocking::blocking;
use crate::error::StartError;
use crate::membership::{InitialMembers, MembershipConfig};
use crate::node::core::Core;
use crate::node::handshake::{CallError, HandshakeClient, IdentifiedNode, IdentifyError};
use crate::node::other_clusters::{check_may_create, describe_wait};
use crate::node::readiness::Readiness;
use crate::node::versions::Versions;
use crate::raft::Member;
use crate::transport::tls::PeerCertificates;
use peat_gateway_host::causes::chain;

/// Delay between polling rounds. It is normal for a node not to be up yet.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);
/// The reason for waiting is logged once every this many rounds.
const ROUNDS_PER_LOG: u32 = 25;

/// Bootstraps a cluster together with the other initial members.
pub(crate) struct Bootstrap<'a> {
    pub(crate) core: &'a Core,
    pub(crate) readiness: &'a Readiness,
    pub(crate) handshakes: &'a HandshakeClient,
    pub(crate) versions: Versions<'a>,
    pub(crate) certificates: Option<&'a PeerCertificates>,
    pub(crate) config: &'a MembershipConfig,
}

/// How to find the other initial members.
pub(crate) enum Seeds {
    /// The initial members are listed by address.
    Listed {
        others: Vec<String>,
        /// The address of the node that initiates the bootstrap, if that is another node.
        initiator: Option<String>,
    },
    /// The initial members are discovered by resolving DNS names.
    Named { names: Vec<String>, expect: usize },
    /// This node is the only initial member.
    Alone,
}

/// The outcome of a bootstrap.
pub(super) enum BootstrapOutcome {
    /// The cluster exists, with this node in it.
    Bootstrapped,
    /// The cluster exists without this node, which must send a join request to its members.
    Join(Vec<String>),
}

/// The result of polling the other initial members once.
enum Round {
    /// These are the initial members, and all have agreed.
    Agreed(BTreeMap<u64, Member>),
    /// This node is the only initial member, and may create the cluster.
    Alone,
    /// The bootstrap must retry. The text completes "bootstrap is waiting for".
    Missing(String),
    Join(Vec<String>),
}

/// Returns the initial members, sorted and deduplicated.
///
/// # Errors
/// This node's own address isn't among them.
pub(super) fn from_peers(peers: &[String], own: &str) -> Result<Vec<String>, StartError> {
    let mut sorted = peers.to_vec();
    sorted.sort();
    sorted.dedup();
    if sorted.iter().any(|address| address == own) {
        return Ok(sorted);
    }
    Err(StartError::Bootstrap(format!(
        "this node's peer address {own} is not among the initial peers {}; list it there verbatim",
        sorted.join(", ")
    )))
}

/// Generates a cluster ID.
///
/// # Errors
/// The system's random number generator failed.
fn generate_cluster_id() -> Result<[u8; 16], StartError> {
    let mut id = [0; 16];
    random::fill(&mut id).map_err(|error| StartError::Bootstrap(error.to_string()))?;
    Ok(id)
}

/// Bootstraps a single-node cluster, or completes an interrupted attempt.
///
/// The log is initialized before the cluster ID is stored. A node with an ID but no log counts as
/// adopted, and would wait for the other initial members.
pub(crate) async fn bootstrap_single_node(core: &Core) -> Result<(), StartError> {
    if core.cluster_id().is_some() {
        return Ok(());
    }
    initialize(core, BTreeMap::from([(core.node_id().0, core.member.clone())])).await?;
    adopt_locally(core, generate_cluster_id()?).await?;
    tracing::info!("bootstrapped a single-node cluster");
    Ok(())
}

impl Bootstrap<'_> {
    /// Bootstraps the cluster, or discovers that it already exists.
    ///
    /// # Errors
    /// An initial member belongs to another cluster, there are more nodes than expected, or the disk failed.
    /// Retrying doesn't fix any of these.
    pub(super) async fn run(&self, seeds: Seeds) -> Result<BootstrapOutcome, StartError> {
        let mut rounds = 0;
        loop {
            // Another node may have bootstrapped the cluster, or added this node.
            if self.core.raft.is_initialized().await.unwrap_or(false) {
                return Ok(BootstrapOutcome::Bootstrapped);
            }
            match self.round(&seeds).await? {
                Round::Agreed(members) => {
                    let count = members.len();
                    initialize(self.core, members).await?;
                    tracing::info!(members = count, "initialized the cluster");
                    return Ok(BootstrapOutcome::Bootstrapped);
                }
                Round::Alone => {
                    bootstrap_single_node(self.core).await?;
                    return Ok(BootstrapOutcome::Bootstrapped);
                }
                Round::Join(addresses) => return Ok(BootstrapOutcome::Join(addresses)),
                Round::Missing(missing) => {
                    let reason = describe_wait(self.core, &missing);
                    if rounds % ROUNDS_PER_LOG == 0 {
                        tracing::info!("{reason}");
                    }
                    rounds += 1;
                    self.readiness.set_waiting_for(Some(reason));
                }
            }
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
    }

    async fn round(&self, seeds: &Seeds) -> Result<Round, StartError> {
        match seeds {
            Seeds::Listed { others, initiator: None } => {
                let found = match self.query(others).await {
                    Ok(found) => found,
                    Err(error) => return Ok(Round::Missing(chain(&error))),
                };
                let listed = found.into_iter().map(|node| {
                    // Keep the listed address, which is known to reach the node.
                    let peer_address = node.address.clone();
                    IdentifiedNode {
                        member: Member { peer_address, ..node.member.clone() },
                        ..node
                    }
                });
                self.agree(listed.collect(), false).await
            }
            Seeds::Listed { others, initiator: Some(initiator) } => {
                // Another node runs the bootstrap, but any node that responds may report an
                // existing cluster.
                for node in self.query_any(others).await {
                    if let Some(ending) = self.existing(&node, false)? {
                        return Ok(ending);
                    }
                }
                Ok(Round::Missing(format!("{initiator} to initiate it")))
            }
            Seeds::Named { names, expect } => self.named(names, *expect).await,
            // An operator is adding this node to an existing cluster.
            Seeds::Alone if self.core.cluster_id().is_some() => {
                Ok(Round::Missing("the log from the leader".to_owned()))
            }
            Seeds::Alone => Ok(match check_may_create(self.core, true) {
                Ok(()) => Round::Alone,
                Err(missing) => Round::Missing(missing.to_owned()),
            }),
        }
    }

    /// Queries every node that the names resolve to. Initiates the bootstrap if all nodes are present and this
    /// node is the first.
    async fn named(&self, names: &[String], expect: usize) -> Result<Round, StartError> {
        let addresses = match resolve(names).await {
            Ok(addresses) => addresses,
            Err(error) => return Ok(Round::Missing(chain(&error))),
        };
        if let Some(certificates) = self.certificates {
            certificates.set_discovered_names(addresses.clone());
        }
        let own = self.core.node_id().0;
        let mut nodes: BTreeMap<u64, IdentifiedNode> = BTreeMap::new();
        // Failures are tracked per address family, because a name may also resolve in a family on which
        // no node listens.
        let mut missing: [Option<String>; 2] = [None, None];
        let queries = addresses
            .keys()
            .map(|address| async move { (address, self.handshakes.identify(address).await) });
        for (address, response) in join_all(queries).await {
            match response {
                Ok(node) => drop(nodes.insert(node.node_id, node)),
                Err(error) => missing[usize::from(address.starts_with('['))] = Some(chain(&error)),
            }
        }
        for node in nodes.values() {
            if let Some(ending) = self.existing(node, true)? {
                return Ok(ending);
            }
        }
        if let Some(orchestrator) = &self.config.orchestrator {
            let initial_members = orchestrator.borrow().clone();
            return match self.other_initial_members(initial_members, &nodes) {
                Ok(others) => self.agree(others, true).await,
                Err(reason) => {
                    let reasons = [reason].into_iter().chain(missing.into_iter().flatten());
                    Ok(Round::Missing(reasons.collect::<Vec<_>>().join("; ")))
                }
            };
        }
        if nodes.len() > expect {
            return Err(StartError::Bootstrap(format!(
                "the names {} resolve to {} new nodes, but {expect} are expected; no cluster was created. \
                 Remove the extra nodes, or set PEAT_EXPECT to the actual count on every node",
                names.join(", "),
                nodes.len()
            )));
        }
        let has_responded = |v6: bool| {
            let named = addresses.keys().any(|address| address.starts_with('[') == v6);
            named && missing[usize::from(v6)].is_none()
        };
        if !has_responded(false) && !has_responded(true) {
            let missing = missing.into_iter().flatten().next();
            return Ok(Round::Missing(missing.unwrap_or_else(|| "the names to resolve".into())));
        }
        if nodes.len() < expect || !nodes.contains_key(&own) {
            let found = nodes.len();
            let names = names.join(", ");
            let includes_self =
                if nodes.contains_key(&own) { "" } else { ", not including this node" };
            return Ok(Round::Missing(format!(
                "{expect} nodes: the names {names} resolve to {found}{includes_self}"
            )));
        }
        if let Some((first, node)) = nodes.first_key_value()
            && *first != own
        {
            return Ok(Round::Missing(format!("{} to initiate it", node.member.peer_address)));
        }
        nodes.remove(&own);
        self.agree(nodes.into_values().collect(), true).await
    }

    /// Returns the other initial members if all have responded and this node is the initiator. Otherwise
    /// returns what the bootstrap is waiting for.
    ///
    /// The same node initiates regardless of the number of initial members, so two nodes that are configured
    /// with different counts can't form two clusters.
    fn other_initial_members(
        &self,
        initial_members: InitialMembers,
        nodes: &BTreeMap<u64, IdentifiedNode>,
    ) -> Result<Vec<IdentifiedNode>, String> {
        let names = match initial_members {
            InitialMembers::Named(names) => names,
            InitialMembers::Nobody(reason) => return Err(reason),
        };
        let mut found = Vec::new();
        for name in &names {
            let mut named = nodes.values().filter(|node| node.member.name == *name);
            match (named.next(), named.next()) {
                (Some(node), None) => found.push(node.clone()),
                (Some(_), Some(_)) => return Err(format!("one of two nodes named {name} to exit")),
                (None, _) => {
                    return Err(format!(
                        "{name}: all of {} must run concurrently (podManagementPolicy: Parallel) and be resolvable \
                         before they are ready (publishNotReadyAddresses: true)",
                        names.join(", ")
                    ));
                }
            }
        }
        match found.split_first() {
            Some((first, others)) if first.node_id == self.core.node_id().0 => Ok(others.to_vec()),
            Some((first, _)) => Err(format!("{} to initiate it", first.member.name)),
            None => Err("an initial member to be named".to_owned()),
        }
    }

    async fn query(&self, addresses: &[String]) -> Result<Vec<IdentifiedNode>, IdentifyError> {
        let queries = addresses.iter().map(|address| self.handshakes.identify(address));
        join_all(queries).await.into_iter().collect()
    }

    async fn query_any(&self, addresses: &[String]) -> Vec<IdentifiedNode> {
        let queries = addresses.iter().map(|address| self.handshakes.identify(address));
        join_all(queries).await.into_iter().flatten().collect()
    }

    /// Decides how to proceed if `node` belongs to a cluster that is running without this node.
    ///
    /// Nodes discovered through DNS belong together, so this node requests to join. A static list contains
    /// only the initial members: a node at a member's address has lost its disk and also requests to join,
    /// while any other node is rejected.
    fn existing(&self, node: &IdentifiedNode, named: bool) -> Result<Option<Round>, StartError> {
        let own = self.core.node_id().0;
        if node.node_id == own
            || node.members.is_empty()
            || node.members.iter().any(|(id, _)| *id == own)
        {
            return Ok(None);
        }
        if self.core.cluster_id().is_some_and(|own| Some(own) != node.cluster_id) {
            return Err(foreign(node, self.core.cluster_id()));
        }
        let address = &self.core.member.peer_address;
        let lost = node.members.iter().find(|(_, member)| member.peer_address == *address);
        if let Some((id, _)) = lost {
            tracing::warn!(
                "this node's data directory is new, but its address {address} belongs to member \
                 {id:016x}, whose disk is lost. This node is joining as a learner; once it has caught \
                 up, replace the lost member: peat-gateway cluster promote {:016x} --replaces \
                 {id:016x}",
                own
            );
        } else if !named {
            return Err(foreign(node, None));
        }
        let mut addresses: Vec<String> = vec![node.address.clone()];
        addresses.extend(node.members.iter().map(|(_, member)| member.peer_address.clone()));
        addresses.retain(|other| other != address);
        Ok(Some(Round::Join(addresses)))
    }

    /// Makes all initial members store the same cluster ID.
    async fn agree(&self, found: Vec<IdentifiedNode>, named: bool) -> Result<Round, StartError> {
        for node in &found {
            if let Some(ending) = self.existing(node, named)? {
                return Ok(ending);
            }
        }
        // A cluster has admitted this node, but its log hasn't arrived yet. A first entry written here would
        // conflict with it.
        if found.iter().any(|node| !node.members.is_empty()) {
            return Ok(Round::Missing("the log from the leader".to_owned()));
        }
        if let Err(missing) = check_may_create(self.core, found.is_empty()) {
            return Ok(Round::Missing(missing.to_owned()));
        }
        let cluster_id = match self.core.cluster_id() {
            Some(known) => known,
            None => {
                // Another node has a cluster ID and this node doesn't: either this node's disk was lost
                // or the list is wrong. In both cases, a second cluster must not be created.
                if let Some(node) = found.iter().find(|node| node.cluster_id.is_some()) {
                    return Err(foreign(node, None));
                }
                adopt_locally(self.core, generate_cluster_id()?).await?
            }
        };
        if let Some(node) =
            found.iter().find(|node| node.cluster_id.is_some_and(|id| id != cluster_id))
        {
            return Err(foreign(node, Some(cluster_id)));
        }
        let mut members = BTreeMap::new();
        members.insert(self.core.node_id().0, self.core.member.clone());
        for node in found {
            if let Err(why) = self.versions.check_member_version(node.versions) {
                return Ok(Round::Missing(format!("{}: {why}", node.address)));
            }
            let adopting = self.handshakes.adopt(&node.address, node.node_id, cluster_id);
            match adopting.await {
                Ok(bound_to) if bound_to == cluster_id => {}
                Ok(other) => {
                    let node = IdentifiedNode { cluster_id: Some(other), ..node };
                    return Err(foreign(&node, Some(cluster_id)));
                }
                Err(status) => {
                    let error = CallError::new(&node.address, status);
                    return Ok(Round::Missing(chain(&error)));
                }
            }
            if members.insert(node.node_id, node.member).is_some() {
                return Err(StartError::Bootstrap(format!(
                    "two of the initial peers point to node {:016x}; one of them is {}",
                    node.node_id, node.address
                )));
            }
        }
        Ok(Round::Agreed(members))
    }
}

/// A name that can't be resolved. The message completes "bootstrap is waiting for".
#[derive(Debug, Error)]
#[error("the name {name}")]
pub(crate) struct ResolveError {
    name: String,
    source: std::io::Error,
}

/// Resolves the names, and maps each address to a name that resolves to it.
pub(crate) async fn resolve(names: &[String]) -> Result<BTreeMap<String, String>, ResolveError> {
    let mut addresses = BTreeMap::new();
    for name in names {
        match tokio::net::lookup_host(name).await {
            Ok(found) => {
                addresses.extend(found.map(|address| (address.to_string(), name.clone())));
            }
            Err(source) => return Err(ResolveError { name: name.clone(), source }),
        }
    }
    Ok(addresses)
}

pub(super) async fn adopt_locally(
    core: &Core,
    cluster_id: [u8; 16],
) -> Result<[u8; 16], StartError> {
    let identity = core.identity.clone();
    let store = core.store.clone();
    let adopted = blocking(move || identity.adopt(&store, cluster_id)).await;
    match adopted {
        Ok(bound_to) => bound_to.map_err(|error| StartError::Bootstrap(chain(&error))),
        Err(error) => Err(StartError::Bootstrap(error.to_string())),
    }
}

async fn initialize(core: &Core, members: BTreeMap<u64, Member>) -> Result<(), StartError> {
    match core.raft.initialize(members).await {
        // `NotAllowed` means that Raft was already initialized before a crash.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(StartError::Bootstrap(error.to_string())),
    }
}

fn foreign(node: &IdentifiedNode, ours: Option<[u8; 16]>) -> StartError {
    let theirs = node.cluster_id.map(hex::encode).unwrap_or_default();
    StartError::Bootstrap(match ours {
        Some(ours) => format!(
            "the node at {} belongs to cluster {theirs}, not to {}; correct the initial peers",
            node.address,
            hex::encode(ours)
        ),
        None => format!(
            "the node at {} already belongs to cluster {theirs}, but this node's data directory is \
             new. To add this node to that cluster, start it with PEAT_JOIN={} instead of a \
             list of initial members",
            node.address, node.address
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::from_peers;

    #[test]
    fn initial_members_are_sorted_deduplicated_and_include_this_node() {
        let peers: Vec<String> = ["b:1", "a:1", "b:1"].map(str::to_owned).to_vec();
        assert_eq!(from_peers(&peers, "b:1").expect("listed"), ["a:1", "b:1"]);
        assert!(from_peers(&peers, "c:1").is_err());
    }
}

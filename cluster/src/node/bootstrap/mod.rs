//! How a node with a new data directory bootstraps or joins a cluster.
//!
//! ```text
//!  PEAT_BOOTSTRAP=wait   waits for an operator: cluster init, cluster join, or cluster add elsewhere
//!  PEAT_JOIN             sends a join request to existing members
//!  PEAT_DISCOVER         expect-N: all nodes that the names resolve to must be new
//!  PEAT_INITIAL_PEERS    all listed nodes must be new
//!  nothing               a single-node cluster
//! ```
//!
//! In every mode, a node creates no cluster while it has evidence of another one; see `other_clusters`.

pub(super) mod initial_members;

use std::time::Duration;

use peat_gateway_state::outcome::{RejectionKind, code as state_code};
use peat_gateway_state::version_gates::FLOOR_VERSION;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::departure::Exit;
use super::floor::REMEDY;
use super::handshake::HandshakeClient;
use super::membership::message::result_from_wire;
use super::membership::request::ChangeResult;
use super::other_clusters::{consent, objection};
use super::readiness::{Readiness, check_readiness};
use crate::config::ClusterConfig;
use crate::error::StartError;
use crate::membership::{InitialMembers, MembershipError, code};
use crate::repair::Copies;
use crate::wire::stored::member_to_stored;
use initial_members::{Bootstrap, BootstrapOutcome, Seeds};
use peat_gateway_host::causes::chain;

/// Delay between rounds of join requests.
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The reason for waiting is logged once every this many rounds.
const ROUNDS_PER_LOG: u32 = 10;

/// How a new node is configured to bootstrap or join its cluster.
pub(super) enum BootstrapMode {
    SingleNode,
    WithPeers(Seeds),
    Join(Vec<String>),
    Wait,
}

impl BootstrapMode {
    /// Reads the configuration.
    ///
    /// # Errors
    /// The configuration names other nodes, but this node can't be reached or isn't in the list.
    pub(super) fn of(config: &ClusterConfig) -> Result<Self, StartError> {
        let membership = &config.membership;
        let listed = if config.initial_peers.is_empty() {
            Vec::new()
        } else {
            initial_members::from_peers(&config.initial_peers, &config.peer_address)?
        };
        let several = !membership.join.is_empty()
            || !membership.discover.is_empty()
            || membership.wait
            || listed.len() > 1;
        if config.peer_bind.is_none() && several {
            return Err(StartError::Bootstrap(
                "the configuration names other nodes, but this node has no peer listener; set its \
                 peer bind address"
                    .to_owned(),
            ));
        }
        Ok(if membership.wait { Self::Wait } else { Self::at_once(config, listed) })
    }

    fn at_once(config: &ClusterConfig, mut listed: Vec<String>) -> Self {
        let membership = &config.membership;
        if !membership.join.is_empty() {
            return Self::Join(membership.join.clone());
        }
        if !membership.discover.is_empty() {
            let names = membership.discover.clone();
            return Self::WithPeers(Seeds::Named { names, expect: membership.expect });
        }
        if listed.len() <= 1 {
            return Self::SingleNode;
        }
        let initiator = (listed[0] != config.peer_address).then(|| listed[0].clone());
        listed.retain(|address| *address != config.peer_address);
        Self::WithPeers(Seeds::Listed { others: listed, initiator })
    }
}

/// Bootstraps or joins in the background. A permanent failure shuts the node down.
pub(super) async fn run(
    bootstrap_mode: BootstrapMode,
    bootstrapper: Bootstrapper<'_>,
    failure: watch::Sender<Option<String>>,
    shutdown: CancellationToken,
) {
    let work = async {
        match bootstrap_mode {
            BootstrapMode::SingleNode => bootstrapper.create_or_join(Seeds::Alone).await,
            BootstrapMode::WithPeers(seeds) => bootstrapper.create_or_join(seeds).await,
            BootstrapMode::Join(addresses) => bootstrapper.join_cluster(&addresses).await,
            BootstrapMode::Wait => Ok(()),
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        done = work => if let Err(error) = done {
            tracing::error!(%error, "failed to bootstrap or join a cluster");
            failure.send_replace(Some(error.to_string()));
        }
    }
}

/// Bootstraps or joins a cluster for a new node.
pub(crate) struct Bootstrapper<'a> {
    pub(crate) core: &'a Core,
    pub(crate) readiness: &'a Readiness,
    pub(crate) handshakes: &'a HandshakeClient,
    pub(crate) exit: &'a Exit,
    pub(crate) bootstrap: Bootstrap<'a>,
    pub(crate) other_initial_members: &'a Option<Vec<String>>,
    pub(crate) apply_lag_max: u64,
}

impl Bootstrapper<'_> {
    /// Creates the cluster, or joins it if it turns out to exist.
    async fn create_or_join(&self, seeds: Seeds) -> Result<(), StartError> {
        match self.bootstrap.run(seeds).await? {
            BootstrapOutcome::Bootstrapped => Ok(()),
            BootstrapOutcome::Join(addresses) => self.join_cluster(&addresses).await,
        }
    }

    /// Sends join requests until a member has admitted this node and the log arrives.
    async fn join_cluster(&self, addresses: &[String]) -> Result<(), StartError> {
        let mut rounds = 0;
        while !self.core.raft.is_initialized().await.unwrap_or(false) {
            let missing = self.request_join(addresses).await?;
            let reason = format!("this node is waiting for {missing}");
            if rounds % ROUNDS_PER_LOG == 0 {
                tracing::info!("{reason}");
            }
            rounds += 1;
            self.readiness.set_waiting_for(Some(reason));
            tokio::time::sleep(JOIN_RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Sends a join request to each address once, and returns what this node is waiting for now.
    async fn request_join(&self, addresses: &[String]) -> Result<String, StartError> {
        // A member's response is more informative than a failure to reach another address.
        let mut responded = None;
        let mut missing = String::new();
        for address in addresses {
            let found = match self.handshakes.identify(address).await {
                Ok(found) => found,
                Err(error) => {
                    missing = chain(&error);
                    continue;
                }
            };
            if found.node_id == self.core.node_id().0 {
                missing = format!("a member: {address} is this node itself");
                continue;
            }
            let Some(cluster_id) = found.cluster_id.filter(|_| !found.members.is_empty()) else {
                missing = format!("{address}, which doesn't belong to a cluster yet");
                continue;
            };
            let own = initial_members::adopt_locally(self.core, cluster_id).await?;
            if own != cluster_id {
                return Err(StartError::Bootstrap(format!(
                    "this data directory belongs to cluster {}, but the node at {address} belongs to cluster {}; \
                     correct PEAT_JOIN, or move the directory aside to join that cluster as a new node",
                    hex::encode(own),
                    hex::encode(cluster_id)
                )));
            }
            let member = member_to_stored(self.core.node_id().0, &self.core.member);
            let response =
                self.handshakes.join(address, cluster_id, member, self.core.boot_id).await;
            responded = Some(match response.map(result_from_wire) {
                Ok(ChangeResult::Changed(_)) => return Ok("the log from the leader".to_owned()),
                Ok(ChangeResult::Rejected(rejection))
                    if rejection.code == state_code::NODE_REMOVED =>
                {
                    self.exit.leave(self.core).await;
                    return Ok(rejection.detail);
                }
                Ok(ChangeResult::Rejected(rejection))
                    if rejection.code == code::UNSUPPORTED_VERSION =>
                {
                    let detail = rejection.detail;
                    format!("{detail}. If the cluster's version is below {FLOOR_VERSION}, {REMEDY}")
                }
                Ok(ChangeResult::Rejected(rejection)) => rejection.detail,
                Ok(ChangeResult::Nothing(why) | ChangeResult::Unknown(why)) => {
                    format!("{address}: {why}")
                }
                Ok(ChangeResult::NotLeader(_)) => format!("{address}: no leader is known"),
                Err(status) => format!("{address}: {}", status.message()),
            });
        }
        Ok(responded.unwrap_or_else(|| self.describe_missing_members(missing)))
    }

    /// Describes what is missing when no member responds. The last member may have exited while this node was
    /// joining, in which case the orchestrator knows what an operator can do.
    fn describe_missing_members(&self, missing: String) -> String {
        let orchestrator = self.bootstrap.config.orchestrator.as_ref();
        match orchestrator.map(|peers| peers.borrow().clone()) {
            Some(InitialMembers::Nobody(reason)) => format!("{reason}; {missing}"),
            Some(InitialMembers::Named(_)) | None => missing,
        }
    }

    /// Bootstraps the configured cluster at an operator's request.
    pub(crate) async fn bootstrap_on_request(
        &self,
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        self.check_waiting().await?;
        let seeds = match self.other_initial_members.clone() {
            // The evidence may be of the listed peers' cluster, which this node then joins.
            Some(others) => Seeds::Listed { others, initiator: None },
            None => {
                if let Some(objection) = objection(self.core) {
                    let detail = format!("could not create a cluster: {objection}");
                    let code = code::FOREIGN_CLUSTER;
                    return Err(MembershipError::rejected(RejectionKind::Conflict, code, detail));
                }
                Seeds::Alone
            }
        };
        self.with_request_timeout(self.create_or_join(seeds), timeout).await
    }

    /// Records an operator's consent to a cluster beside the `ignored` ones, and bootstraps it if this node waits for a
    /// request. Any other bootstrap continues by itself.
    pub(crate) async fn bootstrap_ignoring(
        &self,
        ignored: &[String],
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        consent::give(self.core, ignored).await?;
        if self.bootstrap.config.wait && self.check_waiting().await.is_ok() {
            return self.bootstrap_on_request(timeout).await;
        }
        Ok(())
    }

    /// Joins a cluster at an operator's request.
    pub(crate) async fn join_on_request(
        &self,
        addresses: &[String],
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        self.check_waiting().await?;
        self.with_request_timeout(self.join_cluster(addresses), timeout).await
    }

    async fn check_waiting(&self) -> Result<(), MembershipError> {
        if !self.core.raft.is_initialized().await.unwrap_or(true) {
            return Ok(());
        }
        let cluster = self.core.cluster_id().map(hex::encode).unwrap_or_default();
        let advice = match Copies::of(&self.core.membership(), Some(self.core.node_id().0)) {
            Copies::OnlyThis | Copies::Unknown => {
                "its data directory may be the only copy of that cluster's data, so keep it, and start a \
                 new node in another directory"
            }
            Copies::Quorum | Copies::NoQuorum => {
                "to move it, remove it from that cluster, move its data directory aside, and restart it"
            }
        };
        Err(MembershipError::rejected(
            RejectionKind::Conflict,
            code::ALREADY_IN_A_CLUSTER,
            format!("this node belongs to cluster {cluster}; {advice}"),
        ))
    }

    /// Applies a timeout to an operator's request. Progress is durable, so the request can be retried.
    async fn with_request_timeout(
        &self,
        work: impl Future<Output = Result<(), StartError>>,
        timeout: Duration,
    ) -> Result<(), MembershipError> {
        match tokio::time::timeout(timeout, work).await {
            Ok(Ok(())) => {
                self.readiness.set_waiting_for(None);
                Ok(())
            }
            Ok(Err(error)) => Err(MembershipError::rejected(
                RejectionKind::Conflict,
                code::FOREIGN_CLUSTER,
                error.to_string(),
            )),
            Err(_) => Err(MembershipError::Unavailable(
                check_readiness(self.core, self.readiness, self.apply_lag_max)
                    .err()
                    .map_or_else(|| "timed out".to_owned(), |error| error.to_string()),
            )),
        }
    }
}

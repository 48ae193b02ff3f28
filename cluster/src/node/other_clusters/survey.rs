//! Queries which cluster responds at each address where this node's own should be.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::{consent, problem};
use crate::evidence::{ShortClusterId, Source};
use crate::membership::MembershipConfig;
use crate::node::bootstrap::initial_members::resolve;
use crate::node::core::Core;
use crate::node::handshake::{HandshakeClient, IdentifiedNode};
use crate::transport::tls::PeerCertificates;

/// Delay between two rounds. It is less than half of [`crate::evidence::SEEN_RETENTION`].
const INTERVAL: Duration = Duration::from_secs(10);
/// Delay between two rounds while the node has the problem, or no cluster.
const UNSETTLED_INTERVAL: Duration = Duration::from_secs(2);

/// Queries the configured peers and the members.
pub(crate) struct Survey<'a> {
    pub(crate) core: &'a Core,
    pub(crate) handshakes: &'a HandshakeClient,
    pub(crate) certificates: Option<&'a PeerCertificates>,
    pub(crate) config: &'a MembershipConfig,
    pub(crate) initial_peers: &'a [String],
}

impl Survey<'_> {
    /// Runs for as long as it is polled.
    pub(crate) async fn run(&self) {
        let mut logged = None;
        loop {
            let addresses = self.addresses().await;
            let queries = addresses.iter().map(|address| self.handshakes.identify(address));
            // A node that is down or lacks the token is no evidence.
            for node in join_all(queries).await.into_iter().flatten() {
                self.record(node).await;
            }
            let problem = problem(self.core);
            if let Some(new) = problem.as_ref().filter(|_| problem != logged) {
                tracing::error!("{new}");
            }
            let is_settled = problem.is_none() && self.core.cluster_id().is_some();
            logged = problem;
            tokio::time::sleep(if is_settled { INTERVAL } else { UNSETTLED_INTERVAL }).await;
        }
    }

    async fn addresses(&self) -> BTreeSet<String> {
        let membership = self.core.membership();
        let others = membership.nodes().filter(|(node, _)| **node != self.core.node_id().0);
        let mut addresses: BTreeSet<_> =
            others.map(|(_, member)| member.peer_address.clone()).collect();
        addresses.extend(self.initial_peers.iter().chain(&self.config.join).cloned());
        if let Ok(discovered) = resolve(&self.config.discover).await {
            addresses.extend(discovered.keys().cloned());
            if let Some(certificates) = self.certificates {
                certificates.set_discovered_names(discovered);
            }
        }
        addresses.remove(&self.core.member.peer_address);
        addresses
    }

    async fn record(&self, node: IdentifiedNode) {
        let running = node.cluster_id.filter(|_| !node.members.is_empty());
        if let Some(cluster) = running.map(ShortClusterId::of) {
            let evidence = &self.core.other_clusters.evidence;
            evidence.record(cluster, Source::Peer(node.address), Instant::now());
        }
        // Members of one cluster, and nodes that are about to create one, need only one decision of the operator.
        let is_fellow = match running {
            Some(cluster) => Some(cluster) == self.core.cluster_id(),
            None => self.core.membership().nodes().next().is_none(),
        };
        if !is_fellow {
            return;
        }
        if let Err(error) = consent::add(self.core, node.ignored_clusters).await {
            tracing::warn!(%error, "failed to write {} in the data directory; retrying", consent::FILE);
        }
    }
}

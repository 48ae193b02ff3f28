//! Finds members whose addresses have changed. Only a leader can record a new address, and there is no leader until
//! a quorum has found each other.
//!
//! ```text
//!  recorded addresses ─┐                ┌─ another process has this node's ID ──► this node exits
//!  listed peers ───────┼─► who is there?┼─ a member, at its recorded address ───► it is called there
//!  announced, reported ┘                └─ a member, only at another address ───► it is called there, until
//!                                                                                 the leader records that
//! ```
//!
//! A node that has moved completes one round before it announces itself to the leader or has its disk confirmed, so
//! a copy exits before it can vote or campaign.
//!
//! The search only chooses where calls go. Quorums are counted by node ID, a call is accepted only by the node that
//! it names, and that node takes part only after its disk is confirmed. See ADR 0006.

mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_state::ids::NodeId;

use super::announce::Announcer;
use super::change::MembershipState;
use super::validation::describe_duplicate;
use crate::node::core::Core;
use crate::node::handshake::HandshakeClient;
use crate::transport::address::PeerAddress;
use crate::transport::tls::PeerCertificates;
use survey::{Process, Responder, Survey};

/// Delay between rounds while there is something to search for.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Additional delay while there is a leader, or nothing to search for. An announced address cuts it short.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of times per round that the addresses reported by responders are called in turn. Addresses
/// beyond that wait for a later round, which starts from the members found in this one.
const HOPS_MAX: usize = 3;
/// Timeout for the response of a process with another cluster token.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Searches for moved members, and checks that this node is not a copy.
pub(crate) struct Locator<'a> {
    pub(crate) core: &'a Core,
    pub(crate) state: &'a MembershipState,
    pub(crate) handshakes: &'a HandshakeClient,
    pub(crate) certificates: Option<&'a PeerCertificates>,
    pub(crate) announcer: Announcer<'a>,
    /// The other nodes in the configured list of initial peers.
    pub(crate) initial_peers: &'a [String],
    /// Whether the data directory's files were copied since the last run.
    pub(crate) is_copy: bool,
}

/// This node is a copy or was removed, and its exit has been requested.
struct Rejected;

impl Locator<'_> {
    /// Searches whenever there is a reason to. Returns only if this node must exit.
    pub(crate) async fn run(&self) {
        let names: Vec<_> =
            self.state.config.discover.iter().map(|name| PeerAddress::new(name)).collect();
        loop {
            let membership = self.core.membership();
            let recorded: BTreeMap<u64, String> = membership
                .nodes()
                .map(|(node, member)| (*node, member.peer_address.clone()))
                .collect();
            self.core.peers.routes().prune(&recorded);
            if !self.has_moved(&recorded) {
                self.state.search.pass_copy_check();
            }
            let hints = self.state.search.take_hints();
            if hints.is_empty() && !self.has_reason_to_search(&recorded) {
                self.idle().await;
                continue;
            }
            if self.round(&recorded, &names, hints).await.is_err() {
                return;
            }
            self.state.search.pass_copy_check();
            tokio::time::sleep(ROUND_INTERVAL).await;
            if self.core.has_leader_contact() {
                self.idle().await;
            }
        }
    }

    async fn idle(&self) {
        tokio::time::timeout(IDLE_INTERVAL, self.state.search.wait_for_hint()).await.ok();
    }

    fn has_moved(&self, recorded: &BTreeMap<u64, String>) -> bool {
        let own = recorded.get(&self.core.node_id().0);
        own.is_some_and(|address| *address != self.core.member.peer_address)
    }

    /// A cluster whose members all respond at their recorded addresses makes no calls.
    fn has_reason_to_search(&self, recorded: &BTreeMap<u64, String>) -> bool {
        if self.has_moved(recorded) || !self.core.peers.routes().is_empty() {
            return true;
        }
        let mut others = recorded.iter().filter(|(node, _)| **node != self.core.node_id().0);
        if !others.any(|(node, address)| self.core.peers.peer(*node, address).is_missing()) {
            return false;
        }
        let is_recorded = |address: &String| recorded.values().any(|known| known == address);
        !self.state.config.discover.is_empty() || !self.listed_addresses().all(is_recorded)
    }

    fn listed_addresses(&self) -> impl Iterator<Item = &String> {
        let listed = self.initial_peers.iter().chain(&self.state.config.join);
        listed.filter(|address| **address != self.core.member.peer_address)
    }

    async fn round(
        &self,
        recorded: &BTreeMap<u64, String>,
        names: &[PeerAddress],
        hints: Vec<String>,
    ) -> Result<(), Rejected> {
        let routes = self.core.peers.routes();
        let mut listed = self.resolve(names).await;
        listed.extend(self.listed_addresses().cloned());
        let mut addresses = listed.clone();
        addresses.extend(hints);
        for (node, address) in recorded {
            addresses.insert(address.clone());
            addresses.insert(routes.address_of(*node, address));
        }
        let survey = Survey { recorded, responders: self.call_all(addresses).await };

        // Once a leader has accepted this process, only the leader decides whether it is a duplicate.
        let is_accepted =
            self.state.search.has_passed_copy_check() && self.core.leader_age().is_some();
        let is_newcomer = self.has_moved(recorded) && !is_accepted;
        if is_newcomer && let Some(reason) = self.evidence_of_copy(&survey, &listed) {
            self.announcer.exit.fail(reason);
            return Err(Rejected);
        }
        let mut recipients = self.update_routes(&survey);
        // A member that has moved may know no current address. A newcomer also calls the others, because one of them
        // may reach an original that it can't.
        recipients.retain(|node| is_newcomer || routes.get(*node, &recorded[node]).is_some());
        let calls = recipients.iter().map(|node| self.announcer.send(*node, &recorded[node]));
        let must_exit = join_all(calls).await.contains(&true);
        if must_exit { Err(Rejected) } else { Ok(()) }
    }

    /// Returns why this node must exit, if it must.
    fn evidence_of_copy(&self, survey: &Survey<'_>, listed: &BTreeSet<String>) -> Option<String> {
        let own = self.core.node_id().0;
        if let Some(address) = survey.duplicate_of(own, self.core.boot_id) {
            return Some(describe_duplicate(own, address));
        }
        if !self.is_copy || self.state.search.has_passed_copy_check() {
            return None;
        }
        // The original may be down. A copy takes its place only if the settings name the running cluster.
        let voters = self.core.membership().voter_ids().collect();
        let running = survey.unlisted_quorum(own, &voters, listed)?;
        Some(format!(
            "this data directory is a copy, and its cluster is still running at {}, which this node's settings \
             don't list. To move this member, list those addresses in PEAT_INITIAL_PEERS or PEAT_JOIN; to move \
             the whole cluster, stop all of its nodes first; for a second cluster, restore a snapshot",
            running.join(", ")
        ))
    }

    /// Sends each member's calls to where it was found. Returns the other members that respond there.
    fn update_routes(&self, survey: &Survey<'_>) -> Vec<u64> {
        let routes = self.core.peers.routes();
        let mut responding = Vec::new();
        for (node, recorded) in survey.recorded {
            if *node == self.core.node_id().0 {
                continue;
            }
            let current = routes.address_of(*node, recorded);
            let address = survey.address_of(*node, &current);
            if address != current {
                tracing::info!(node = %NodeId(*node), recorded, address, "found a member at another address");
                routes.set(*node, recorded, address);
            }
            if survey.responds_at(*node, address) {
                responding.push(*node);
            }
        }
        responding
    }

    /// Returns the addresses that the discovery names resolve to.
    async fn resolve(&self, names: &[PeerAddress]) -> BTreeSet<String> {
        let mut addresses = BTreeMap::new();
        for (name, found) in
            names.iter().zip(join_all(names.iter().map(PeerAddress::resolve)).await)
        {
            // A name that doesn't resolve yet still shows that the settings list peers.
            let found = found.unwrap_or_else(|_| vec![name.as_str().to_owned()]);
            addresses.extend(found.into_iter().map(|address| (address, name.as_str().to_owned())));
        }
        if let Some(certificates) = self.certificates
            && !addresses.is_empty()
        {
            certificates.set_discovered_names(addresses.clone());
        }
        addresses.into_keys().collect()
    }

    /// Calls the addresses, and then those that the responders report for themselves and for the other members.
    async fn call_all(&self, mut pending: BTreeSet<String>) -> BTreeMap<String, Responder> {
        // A node without a peer listener has an empty address.
        let mut called = BTreeSet::from([String::new()]);
        let mut responders = BTreeMap::new();
        for _ in 0..HOPS_MAX {
            let addresses: Vec<String> = pending.difference(&called).cloned().collect();
            let responses = join_all(addresses.iter().map(|address| self.call(address))).await;
            for (address, response) in addresses.into_iter().zip(responses) {
                if let Some((responder, reported)) = response {
                    pending.extend(reported);
                    responders.insert(address.clone(), responder);
                }
                called.insert(address);
            }
        }
        responders
    }

    /// Returns the process of this cluster at an address, and the addresses that it reports.
    async fn call(&self, address: &str) -> Option<(Responder, Vec<String>)> {
        match self.handshakes.identify(address).await {
            Ok(found) if found.cluster_id == self.core.cluster_id() => {
                let advertised = found.member.peer_address;
                let members = found.members.into_iter().map(|(_, member)| member.peer_address);
                let reported = members.chain([advertised.clone()]).collect();
                let process = Some(Process { boot_id: found.boot_id, advertised });
                Some((Responder { node: found.node_id, process }, reported))
            }
            // Raft's calls don't need the token, so a copy that was given a new one could still do harm.
            Err(error) if error.is_denied() => {
                let call = self.core.peers.node_at(address);
                let node = tokio::time::timeout(RESPONSE_TIMEOUT, call).await.ok()??;
                Some((Responder { node, process: None }, Vec::new()))
            }
            _ => None,
        }
    }
}

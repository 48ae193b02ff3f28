//! At each startup, confirms with the other nodes that this node's disk still has the votes and
//! entries that the node acknowledged.
//!
//! ```text
//!  start ─► every member: which votes and acks did I send you?
//!             none recorded more than this disk has ──────────► votes, follows, campaigns
//!             one recorded more: the disk was rolled back ────► permanently out of service
//!             one doesn't respond ──► after a timeout the others suffice, if they are a majority;
//!                                     if the data directory is a copy, every member must confirm
//! ```
//!
//! A node can't detect a rollback on its own, because an old copy of a disk is internally consistent. The
//! check is repeated periodically, because a virtual machine can be rolled back while it is running.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_proto::cluster as proto;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use super::corruption::take_out_of_service;
use crate::blocking::blocking;
use crate::node::core::SharedCore;
use crate::node::core::disk::{ConfirmedDisk, DiskConfirmation};
use crate::node::departure::Exit;
use crate::node::readiness::Readiness;
use crate::raft::{Member, PersistedAck};
use crate::store::PeerAcksFile;
use crate::transport::peer_acks::PeerAcks;
use crate::wire::stored::log_id_from_stored;

/// How long startup waits for an unresponsive member.
const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between polling rounds at startup.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between polling rounds after the disk is confirmed.
const CONFIRMED_ROUND_INTERVAL: Duration = Duration::from_secs(10);
/// How often new votes and acks from other nodes are persisted.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// One member's response.
enum ConfirmationResponse {
    /// No response; the member may be down.
    NoResponse,
    /// The member has recorded nothing that is missing from this node's disk.
    Confirmed,
    /// The member has recorded a vote or ack that is missing from this node's disk.
    Contradicts(PersistedAck),
}

/// Lists the unresponsive members that a node with a copied data directory is waiting for.
fn describe(silent: &[&Member]) -> String {
    let named = silent.iter().map(|member| format!("{} at {}", member.name, member.peer_address));
    format!(
        "this data directory is a copy, and may be outdated: this node participates once every member has \
         confirmed that no data is missing from it, and these are not responding: {}. Start them; if one is permanently \
         lost and this copy is the latest, delete the file promises in the data directory and restart this node",
        named.collect::<Vec<_>>().join(", ")
    )
}

/// This node's disk was rolled back.
struct RolledBack;

/// Confirms this node's disk with the other members.
pub(crate) struct Confirmation<'a> {
    pub(crate) core: &'a SharedCore,
    pub(crate) readiness: &'a Readiness,
    pub(crate) exit: &'a Exit,
}

/// The members that can confirm this node's disk.
struct OtherMembers {
    /// Every member except this node, with its ID.
    others: Vec<(u64, Member)>,
    /// The number of voters in a quorum.
    quorum: usize,
}

impl Confirmation<'_> {
    /// Polls the members until the disk is confirmed, and periodically after that.
    pub(crate) async fn run(&self, is_copy: bool) {
        let mut started = Instant::now();
        let mut last_addresses = Vec::new();
        let mut confirmed_by = BTreeSet::new();
        loop {
            let OtherMembers { others, quorum } = self.other_members();
            // While moved members are being found, one that hasn't responded yet may be the next.
            let addresses = self.addresses_of(&others);
            if addresses != last_addresses {
                last_addresses = addresses;
                started = Instant::now();
            }
            let pending: Vec<_> =
                others.iter().filter(|(node, _)| !confirmed_by.contains(node)).collect();
            if self.query_all(&pending, &mut confirmed_by).await.is_err() {
                return;
            }
            let silent: Vec<&Member> = others
                .iter()
                .filter(|(node, _)| !confirmed_by.contains(node))
                .map(|(_, member)| member)
                .collect();
            // Learners count too: a learner may have become a voter while this node was down, and this node learns
            // of the promotion only after its disk is confirmed.
            let is_enough = confirmed_by.len() + 1 >= quorum;
            if silent.is_empty()
                || (!is_copy && is_enough && started.elapsed() >= UNRESPONSIVE_TIMEOUT)
            {
                break;
            }
            if is_copy && is_enough {
                self.readiness.set_waiting_for(Some(describe(&silent)));
            }
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
        self.readiness.set_waiting_for(None);
        self.core.disk.set(DiskConfirmation::Confirmed);
        self.core.update_election_eligibility();
        loop {
            tokio::time::sleep(CONFIRMED_ROUND_INTERVAL).await;
            let OtherMembers { others, .. } = self.other_members();
            if self.query_all(&others.iter().collect::<Vec<_>>(), &mut confirmed_by).await.is_err()
            {
                return;
            }
        }
    }

    fn addresses_of(&self, members: &[(u64, Member)]) -> Vec<String> {
        let routes = self.core.peers.routes();
        members
            .iter()
            .map(|(node, member)| routes.address_of(*node, &member.peer_address))
            .collect()
    }

    fn other_members(&self) -> OtherMembers {
        let metrics = self.core.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.nodes();
        let others = nodes
            .filter(|(node, _)| **node != self.core.node_id().0)
            .map(|(node, member)| (*node, member.clone()));
        let quorum = metrics.membership_config.voter_ids().count() / 2 + 1;
        OtherMembers { others: others.collect(), quorum }
    }

    /// Queries the members for the votes and acks that they recorded from this node, and tracks which members
    /// confirm its disk.
    async fn query_all(
        &self,
        members: &[&(u64, Member)],
        confirmed_by: &mut BTreeSet<u64>,
    ) -> Result<(), RolledBack> {
        let pending = members.iter().map(|(node, member)| async move {
            let call = self.query_recorded_ack(*node, member);
            let response = tokio::time::timeout(RESPONSE_TIMEOUT, call).await;
            (*node, member, response.unwrap_or(ConfirmationResponse::NoResponse))
        });
        for (node, member, response) in join_all(pending).await {
            match response {
                ConfirmationResponse::NoResponse => {}
                ConfirmationResponse::Confirmed => {
                    confirmed_by.insert(node);
                }
                ConfirmationResponse::Contradicts(ack) => {
                    self.core.disk.set(DiskConfirmation::SetBack);
                    let what = self.describe_rollback(&ack, member);
                    take_out_of_service(self.core, what).await;
                    return Err(RolledBack);
                }
            }
        }
        Ok(())
    }

    async fn query_recorded_ack(&self, node: u64, member: &Member) -> ConfirmationResponse {
        let peer = self.core.peers.peer(node, &member.peer_address);
        let call = async {
            let request = peer.request(proto::PromisedRequest {})?;
            peer.cluster()?.promised(request).await
        };
        let ack = match call.await {
            Ok(response) => response.into_inner().promise,
            // The member runs an older build that doesn't record votes and acks.
            Err(status) if status.code() == Code::Unimplemented => None,
            Err(status) => {
                self.exit.handle_removal(self.core, &status).await;
                return ConfirmationResponse::NoResponse;
            }
        };
        let ack = ack.map(|ack| PersistedAck {
            term: ack.term,
            acknowledged: ack.acknowledged.as_ref().map(log_id_from_stored),
        });
        // Local state is read after the response, so that it includes votes and acks sent in the meantime.
        match ack {
            Some(ack) if ack.is_lost_by(&self.core.store.persisted_ack()) => {
                ConfirmationResponse::Contradicts(ack)
            }
            _ => ConfirmationResponse::Confirmed,
        }
    }

    fn describe_rollback(&self, ack: &PersistedAck, member: &Member) -> String {
        let local = self.core.store.persisted_ack();
        let entry = |ack: &PersistedAck| ack.acknowledged.map_or(0, |id| id.index);
        format!(
            "its disk was rolled back: {} at {} recorded that this node had log entry {} in term {}, but the \
             data directory ends with entry {} in term {}. It is an old copy, or the machine was restored",
            member.name,
            member.peer_address,
            entry(ack),
            ack.term,
            entry(&local),
            local.term
        )
    }
}

/// Persists the other nodes' votes and acks until `shutdown`.
pub(crate) async fn write(
    disk: &ConfirmedDisk,
    peer_acks: &PeerAcks,
    file: PeerAcksFile,
    shutdown: CancellationToken,
) {
    // A write records the new inode, after which the file no longer looks like a copy. So nothing
    // is written until the disk is confirmed.
    if !matches!(shutdown.run_until_cancelled(disk.confirmed()).await, Some(Ok(()))) {
        return;
    }
    let file = Arc::new(file);
    let mut new = Some(peer_acks.all());
    loop {
        if let Some(peer_acks) = new {
            let file = file.clone();
            let written = blocking(move || file.write(peer_acks)).await;
            if let Ok(Err(error)) = written {
                // The log is on the same disk, and a log failure shuts the node down.
                tracing::warn!(%error, "could not persist the other nodes' votes and acks");
            }
        }
        let delay = tokio::time::sleep(WRITE_INTERVAL);
        let is_stopping = shutdown.run_until_cancelled(delay).await.is_none();
        new = peer_acks.take_new();
        if is_stopping && new.is_none() {
            return;
        }
    }
}
